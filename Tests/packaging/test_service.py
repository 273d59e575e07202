"""The Debian package on a fresh Debian under systemd."""

import json
import re

from products import guide_commands
from wire import wait_for, wait_for_value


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
    headings = "Install", "Write the configuration", "Start the nodes", "Connect"
    install, initialize, start_nodes, status, use = (
        block for heading in headings for block in guide_commands(heading, "tutorial")
    )
    tls = "--tls --cacert /etc/apus/cluster/ca.crt"

    for number, machine in enumerate(machines):
        machine.shell(f"hostname machine-{number}\n{install}")
    first.shell(initialize)
    folder = first.shell("tar -czC /etc/apus cluster | base64")
    for machine in (second, third):
        machine.shell(f"echo '{folder}' | base64 -d | tar -xzC /etc/apus")
    for machine in machines:
        machine.shell(start_nodes)

    def cli(machine, arguments):
        return machine.shell(f"{status.splitlines()[0]}\nredis-cli --user admin {tls} {arguments}", check=False)

    def all_nodes(command):
        return "\n".join(cli(machine, f"-p {port} {command}") for machine in machines for port in (7000, 7001, 7002))

    def machines_of_shards():
        ranges = json.loads(cli(first, "-p 7000 -2 --json cluster slots"))
        return [sorted(node[0] for node in nodes) for _, _, *nodes in ranges]

    wait_for(lambda: "Cluster ok: 3 shards, 9 nodes" in first.shell(status, check=False), 60, 0.5, what="a cluster")
    assert first.shell(use) == "OK\nhello"
    wait_for(lambda: all_nodes("cluster info").count("cluster_shard_copies:3") == 9, 60, 0.5, what="all copies")
    assert all_nodes("cluster info").count("cluster_secret_enabled:1") == 9
    assert "NOAUTH" in first.shell(f"redis-cli -p 9000 {tls} get greeting", check=False)

    all_nodes("config set cluster-node-timeout 2000")
    # The slots of these keys are 15495, 3300 and 7365, so each primary has one.
    assert cli(first, "-p 9000 mset a 1 b 2 c 3") == "OK"
    wait_for_value([["10.0.0.1", "10.0.0.2", "10.0.0.3"]] * 3, machines_of_shards, 30, 0.2)
    third.power_off()

    wait_for(lambda: cli(first, "-p 7000 cluster slots").count("10.0.0.3") == 0, 60, 0.2, what="a failover")
    wait_for(lambda: cli(first, "-p 9000 mget a b c").split() == ["1", "2", "3"], seconds=30, what="all keys")
    wait_for(lambda: cli(second, "-p 9000 mset a 4 b 5 c 6") == "OK", seconds=30, what="writes to all shards")
