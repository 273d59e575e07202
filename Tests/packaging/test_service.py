"""The Debian package on a fresh Debian under systemd."""

import re

from products import guide_commands
from wire import wait_for


def test_the_service_runs_restricted_and_keeps_its_data(machine):
    status = machine.shell(f"cat /proc/{machine.show('apus', 'MainPID')}/status")
    assert f"Uid:\t{machine.shell('id -u apus')}\t" in status
    assert "Seccomp:\t2" in status and "NoNewPrivs:\t1" in status and "CapBnd:\t0000000000000000" in status
    assert machine.shell("command -v swift", check=False) == ""
    assert "refused" in machine.host.cli("-h", machine.host.address, "PING")
    assert machine.shell("systemd-analyze verify --man=no apus.service apus@7000.service") == ""

    assert machine.host.cli("EVAL", "return redis.call('SET', 'saved', 6 * 7)", "0") == "OK"
    assert machine.host.cli("SAVE") == "OK"
    machine.shell("redis-cli set unsaved 1; systemctl restart apus")
    assert machine.host.cli("MGET", "saved", "unsaved").split() == ["42", "1"]

    assert machine.shell("redis-cli config set appendonly yes; redis-cli config rewrite") == "OK\nOK"
    wait_for(lambda: "aof_rewrite_in_progress:0" in machine.host.cli("INFO"), what="the first append-only file")
    machine.shell("redis-cli set logged 2; systemctl restart apus")
    assert machine.host.cli("MGET", "saved", "logged").split() == ["42", "2"]
    assert "aof_enabled:1" in machine.host.cli("INFO")
    assert machine.shell("stat -c '%U %a' /etc/apus/apus.conf /var/lib/apus") == "apus 640\napus 750"


def test_the_guide_allows_priorities(machine):
    assert "forbids changing priorities" in machine.log("apus")

    machine.shell(guide_commands("Letting saves yield to clients")[0])

    assert "forbids changing priorities" not in machine.log("apus").rpartition("Apus is starting")[2]
    assert machine.host.cli("SAVE") == "OK"


def test_a_socket_works_and_its_group_is_refused_with_a_reason(machine):
    machine.shell("printf 'unixsocket /run/apus/socket\\nunixsocketperm 770\\n' >>/etc/apus/apus.conf")
    machine.shell("systemctl restart apus; useradd --groups apus shop")
    assert machine.shell("runuser -u shop -- redis-cli -s /run/apus/socket ping") == "PONG"

    machine.shell("echo unixsocketgroup apus >>/etc/apus/apus.conf; systemctl restart apus", check=False)

    assert "Operation not permitted" in machine.log("apus")


def test_it_installs_beside_a_running_redis_and_is_as_restricted(boot):
    machine = boot()
    machine.shell("apt install -y redis-server; systemctl start redis-server")

    machine.shell("apt install -y ./apus_*.deb")

    assert (machine.show("apus", "ActiveState"), machine.show("apus", "UnitFileState")) == ("inactive", "disabled")
    machine.shell("sed -i 's/^port .*/port 6400/' /etc/apus/apus.conf; systemctl start apus")
    assert "/usr/bin/apus" in machine.host.cli("-p", "6400", "INFO", "server")
    assert "/usr/bin/redis-server" in machine.host.cli("INFO", "server")

    def protections(unit):
        report = machine.shell(f"LC_ALL=C.UTF-8 systemd-analyze security {unit}")
        return set(re.findall(r"(?m)^✓ (\S+)", report))

    of_redis = protections("redis-server")
    assert len(of_redis) > 50 and of_redis <= protections("apus") and of_redis <= protections("apus@7000")


def test_an_upgrade_restarts_nothing_and_a_removal_keeps_the_data(machine):
    assert machine.shell(guide_commands("A second node on the machine")[0]).endswith("PONG")
    machine.shell("redis-cli set node first; redis-cli -p 6380 set node second")
    machine.shell("redis-cli config set maxmemory 123456789; redis-cli config rewrite")
    processes = machine.show("apus apus@cache", "MainPID")
    machine.shell(
        """dpkg-deb --raw-extract apus_*.deb next
        sed -i 's/^Version: .*/&+next/' next/DEBIAN/control
        echo '## A new sample' >>next/usr/share/apus/apus.conf
        dpkg-deb -Znone --build next next.deb"""
    )

    output = machine.shell("apt install -y ./next.deb")

    assert "apus@cache.service runs the former version" in output
    assert machine.show("apus apus@cache", "MainPID") == processes

    machine.shell("apt remove -y apus")
    assert "refused" in machine.host.cli("PING") and "refused" in machine.host.cli("-p", "6380", "PING")
    machine.shell("apt install -y ./apus_*.deb; systemctl start apus apus@cache")
    assert (machine.host.cli("GET", "node"), machine.host.cli("-p", "6380", "GET", "node")) == ("first", "second")
    assert machine.host.cli("CONFIG", "GET", "maxmemory").endswith("123456789")

    machine.shell("apt purge -y apus")
    assert machine.shell("find /etc /usr /lib/ -name '*apus*'") == ""
    assert machine.shell("stat -c %U /var/lib/apus/dump.rdb /var/lib/apus-cache/dump.rdb") == "apus\napus"


def test_a_crash_is_followed_by_a_restart_and_its_report_has_names_with_the_symbols(machine):
    def crash(count):
        machine.shell("systemctl kill --signal SEGV apus")
        wait_for(lambda: machine.log("apus").count("Ready to accept connections tcp") > count, what="the restart")
        return machine.log("apus").rpartition("BUG REPORT START")[2]

    assert "? apus+0x" in crash(1)

    machine.shell("apt install -y ./apus-dbgsym_*.deb")

    assert "$s11ApusProgram" in crash(2)


def test_the_guide_forms_a_cluster_that_survives_the_loss_of_a_machine(boot):
    first, second, third = machines = [boot() for _ in range(3)]
    write_settings, start_nodes, give_out_slots, use = guide_commands("A cluster on three machines")

    first.shell(write_settings)
    settings = first.shell("cat cluster.conf")
    for machine in (second, third):
        machine.shell(f"echo '{settings}' >cluster.conf")
    for machine in machines:
        machine.shell(start_nodes)
    first.shell(give_out_slots)

    login = give_out_slots.splitlines()[0]

    def cli(machine, arguments):
        return machine.shell(f"{login}\nredis-cli {arguments}", check=False)

    def all_nodes(command):
        return "\n".join(cli(machine, f"-p {port} {command}") for machine in machines for port in (7000, 7001))

    wait_for(lambda: all_nodes("cluster info").count("cluster_state:ok") == 6, seconds=30, what="a cluster")
    assert first.shell(f"{login}\n{use}") == "OK\nhello"
    assert all_nodes("cluster info").count("cluster_secret_enabled:1") == 6
    assert "NOAUTH" in first.host.cli("-p", "7000", "GET", "greeting")

    keys = ["a", "b", "c"]  # Their slots are 15495, 3300 and 7365, so each primary has one.
    assert [cli(first, f"-c -p 7000 set {key} {key}") for key in keys] == ["OK"] * 3
    wait_for(lambda: all_nodes("info").count("master_link_status:up") == 3, seconds=30, what="three replicas")
    wait_for(lambda: sum(map(int, all_nodes("dbsize").split())) == 8, what="two copies of four keys")
    all_nodes("config set cluster-node-timeout 2000")
    third.power_off()

    wait_for(lambda: cli(first, "-p 7000 cluster slots").count("10.0.0.3") == 0, seconds=60, what="a failover")
    wait_for(lambda: [cli(first, f"-c -p 7000 get {key}") for key in keys] == keys, seconds=30, what="all keys")
