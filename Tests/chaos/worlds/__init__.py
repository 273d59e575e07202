"""The two places in which a run can happen: this machine in real time, and lockstep."""
