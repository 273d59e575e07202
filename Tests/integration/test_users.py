"""Users and their rights. The replies are those of Valkey 9.1, and with `compatible-version 7.0` those of Redis 7.0."""

import hashlib
import random
import shlex

import pytest

from wire import Error, wait_for_value

NO_KEY = Error("NOPERM No permissions to access a key")
RULES = """
    on off nopass resetpass reset clearselectors >a >b <a #a !a allkeys resetkeys ~* ~a* ~b %R~a* %W~a* %w~b %RW~c %X~a %~a
    allchannels resetchannels &a &a* &b +@all +@all -@all +@read +@write +@pubsub -@string +@nosuch +GET -get +set +nosuch
    +config -config +config|get -config|set +config|x +config|get|x +select|1 -select|1 -select +select| alldbs resetdbs db=0
    db=1,0 db=2 db= db=-1 db=1, ( ) () (+@all (+@read ~a*) &b) skip-sanitize-payload
""".split()
CALLS = [
    "GET a", "SET a v", "SET b v GET", "MGET a b c", "STRLEN b", "RENAME a b", "ZUNIONSTORE b 2 a c", "SORT a STORE b",
    "XREAD STREAMS a b 0 0", "CONFIG GET x", "CONFIG SET x y", "CONFIG X", "GET", "SELECT 1", "SELECT 2", "SWAPDB 0 1", "MOVE a 1",
    "FLUSHALL", "DBSIZE", "PING", "AUTH x", "PUBLISH ab m", "SUBSCRIBE a b", "PSUBSCRIBE a*", "PSUBSCRIBE ab*",
    "SPUBLISH b m", "UNSUBSCRIBE c", "EVAL x 1 a",
]
CONVERSATION = """
    ACL SETUSER u on >p +@all -echo ~a* &c
    AUTH u wrong
    AUTH nosuch p
    HELLO 2 AUTH u wrong NOSUCH
    HELLO 2 AUTH u p SETNAME "a b"
    ACL WHOAMI
    AUTH u p
    ACL WHOAMI
    ECHO x
    MGET a b
    PUBLISH d m
    SORT a BY b*
    SORT a GET b*
    SORT a BY nosort
    EVAL "return redis.pcall('get', 'b')" 0
    EVAL "return redis.pcall('echo', 'b')" 0
    EVAL "return redis.pcall('sort', 'a', 'get', '*')" 0
    EVAL "return {redis.acl_check_cmd('get', 'a'), redis.acl_check_cmd('get', 'b')}" 0
    MULTI
    GET b
    EXEC
    MULTI
    ACL SETUSER u -get
    GET a
    EXEC
    CLIENT KILL USER nosuch
    ACL DELUSER default
    ACL GENPASS 0
    ACL LOG -1
    ACL CAT
    RESET
    ACL WHOAMI
    ACL USERS
"""


@pytest.fixture
def node(start, workers):
    return start("apus", workers=workers)


def logged_in(node, *rules):
    """Returns a connection of the user `u`, which gets these rules."""
    assert node.call("ACL", "SETUSER", "u", "on", "nopass", *rules) == "OK"
    wire = node.wire()
    assert wire.call("AUTH", "u", "") == "OK"
    return wire


def test_random_rules_allow_the_same_calls_as_in_valkey(start):
    chance = random.Random(1)
    with start("apus").wire() as ours, start("valkey").wire() as theirs:
        for _ in range(500):
            commands = [["ACL", "SETUSER", "u", *chance.choices(RULES, k=chance.randrange(4))]]
            commands += [["ACL", "DRYRUN", "u", *call.split()] for call in chance.sample(CALLS, 8)]
            replies = zip(commands, ours.pipeline(commands), theirs.pipeline(commands))
            users = ours.call("ACL", "LIST")

            assert users == [line.replace(b" alldbs", b"") for line in theirs.call("ACL", "LIST")], commands[0]
            for command, our, their in replies:
                # Valkey repeats the command name as the client has spelled it, and Apus uses lower case.
                assert our.lower() == their.lower(), (command, users)


@pytest.mark.parametrize("kind, version", [("valkey", "7.2"), ("redis", "7.0")])
def test_refusals_and_their_log_are_those_of_the_real_server(start, workers, kind, version):
    def log(wire):
        return [(entry[::2], entry[:10]) for entry in wire.call("ACL", "LOG", 100)]

    with start("apus", "--compatible-version", version, workers=workers).wire() as ours, start(kind).wire() as theirs:
        for line in CONVERSATION.strip().splitlines():
            assert ours.call(*shlex.split(line)) == theirs.call(*shlex.split(line)), line
        assert log(ours) == log(theirs)


def test_passwords_are_stored_as_their_sha256(start):
    node = start("apus")
    passwords = [random.Random(length).randbytes(length) for length in (0, 1, 55, 56, 63, 64, 65, 1000)]

    node.call("ACL", "SETUSER", "u", *(b">" + password for password in passwords))

    assert node.call("ACL", "GETUSER", "u")[3] == [hashlib.sha256(password).hexdigest().encode() for password in passwords]


def test_a_change_limits_or_closes_the_clients_of_all_workers_at_once(node):
    with logged_in(node, "+@all", "~*", "&*") as first, node.wire() as second:
        second.call("HELLO", 2, "AUTH", "u", "")
        assert "user=u " in str(second.call("CLIENT", "INFO"))

        node.call("ACL", "SETUSER", "u", "resetkeys")
        assert [first.call("GET", "k"), second.call("GET", "k")] == [NO_KEY, NO_KEY]
        assert node.client().info("stats")["acl_access_denied_key"] == 2

        assert node.call("ACL", "DELUSER", "u") == 1
        assert first.is_closed() and second.is_closed()


def test_a_blocked_command_gets_nothing_after_its_user_has_lost_the_key(node):
    with logged_in(node, "+@all", "~k") as wire:
        wire.send(b"BLPOP k 0\r\n")
        wait_for_value(1, lambda: node.client().info("clients")["blocked_clients"])

        node.call("ACL", "SETUSER", "u", "resetkeys")

        assert wire.read() == NO_KEY
        node.call("RPUSH", "k", "secret")
        assert node.call("LLEN", "k") == 1


def test_unusual_options_do_not_hide_a_key(node):
    with logged_in(node, "+@all", "~s*") as wire:
        assert wire.call(*"GEORADIUS s 0 0 1 m STORE s STORE other".split()) == NO_KEY
        assert wire.call(*"XREADGROUP COUNT 1 GROUP g streams streams other >".split()) == NO_KEY


def test_copies_transactions_and_scripts_respect_the_rights_of_each_database(node):
    with logged_in(node, "+@all", "~*", "db=0", "(+select db=1)") as wire:
        assert wire.call("COPY", "a", "b", "DB", 0, "DB", 1).startswith("NOPERM")
        assert wire.pipeline([["MULTI"], ["SELECT", 1], ["GET", "k"], ["SELECT", 0], ["EXEC"]])[2].startswith("NOPERM")
        assert "ACL failure" in wire.call("EVAL", "redis.call('select', 1) return redis.call('get', 'k')", 0)


def test_a_queued_select_decides_the_rights_of_later_commands(node):
    with logged_in(node, "+@all", "~*", "db=1") as wire:
        assert wire.pipeline([["MULTI"], ["SELECT", 1], ["DISCARD"], ["GET", "k"]])[-1].startswith("NOPERM")
        assert wire.pipeline([["MULTI"], ["SELECT", 1], ["SET", "k", "v"], ["EXEC"]])[-1] == ["OK", "OK"]


def test_the_users_file_is_saved_for_redis_and_loaded_as_a_whole(start, tmp_path):
    file = tmp_path / "users.acl"
    file.touch(0o600)
    node = start("apus", "--aclfile", file)
    with logged_in(node, "+ping", "(+get %R~a*)") as wire:
        assert node.call("ACL", "SAVE") == "OK"
        saved = node.call("ACL", "LIST")
        assert start("redis", "--aclfile", file).call("ACL", "LIST") == saved
        assert file.stat().st_mode & 0o777 == 0o600

        assert node.call("ACL", "LOAD") == "OK"
        file.write_text("user new on\nuser u +nosuch\n")
        assert ":2: Unknown command" in node.call("ACL", "LOAD")
        assert (node.call("ACL", "LIST"), wire.call("PING")) == (saved, "PONG")

        file.write_text("user new on\n")
        assert node.call("ACL", "LOAD") == "OK"
        assert wire.is_closed()


def test_a_users_file_may_name_the_commands_that_load_modules(start, tmp_path):
    file = tmp_path / "users.acl"
    file.write_text("user u on +@all -module|load -module|unload -module|list +module|loadex\n")

    ours, theirs = (start(kind, "--aclfile", file) for kind in ("apus", "valkey"))

    assert ours.call("ACL", "GETUSER", "u")[5] == theirs.call("ACL", "GETUSER", "u")[5]
    assert b"no permissions" in ours.call("ACL", "DRYRUN", "u", "MODULE", "LIST")


def test_users_survive_config_rewrite(start, tmp_path):
    (tmp_path / "redis.conf").write_text("user old on\nuser u on >p (+get ~a)\n")
    node = start("apus", start=False)
    node.options.insert(0, str(tmp_path / "redis.conf"))
    node.start()
    assert node.call("ACL", "DELUSER", "old") == 1
    assert node.call("ACL", "SETUSER", "u", "~a\"b'", "db=1") == "OK"
    users = node.call("ACL", "LIST")

    node.call("CONFIG", "REWRITE")
    node.restart()

    assert node.call("ACL", "LIST") == users


@pytest.mark.parametrize("options", ["--user u +nosuch", "--aclfile nosuch", "--user u --aclfile /dev/null"])
def test_the_server_does_not_start_with_invalid_users(start, options):
    node = start("apus", *options.split(), start=False)

    node.launch()

    assert node.wait() == 1


def test_a_replica_logs_in_as_masteruser_and_ignores_its_own_users(node, start):
    node.call("ACL", "SETUSER", "copy", "on", ">p", "+psync", "+replconf", "+ping")
    node.call("ACL", "SETUSER", "default", "-psync")
    node.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    replica = start("apus", "--masteruser", "copy", "--masterauth", "p", "--replicaof", node.host, node.port)
    replica.call("ACL", "SETUSER", "default", "-set")
    replica.wait_for_link()

    node.call("SET", "k", "v")

    wait_for_value(b"v", lambda: replica.call("GET", "k"))
    assert node.call("CLIENT", "KILL", "USER", "copy") == 1


def test_renamed_commands_keep_their_rights_and_their_recorded_changes(start, workers):
    renamings = [("set", "first"), ("first", "put-1"), ("del", "")]
    options = [word for pair in renamings for word in ("--rename-command", *pair)]
    node = start("apus", *options, "--appendonly", "yes", workers=workers)
    with logged_in(node, "+set", "+getdel", "~*") as wire:
        for name in ("SET", "FIRST", "DEL"):
            assert wire.call(name, "a", "v").startswith("ERR unknown command")
        assert wire.pipeline([["PUT-1", "a", "v", "EX", 1000], ["put-1", "b", "v"], ["GETDEL", "b"]]) == ["OK", "OK", b"v"]

    node.restart()

    assert node.call("KEYS", "*") == [b"a"]


@pytest.mark.parametrize("default, channels", [("resetchannels", b""), ("allchannels", b"&*")])
def test_a_new_user_gets_the_default_channels(start, default, channels):
    node = start("apus", "--acl-pubsub-default", default)

    node.call("ACL", "SETUSER", "u")

    assert node.call("ACL", "GETUSER", "u")[8:10] == [b"channels", channels]


def test_the_log_keeps_only_the_newest_denials(start):
    node = start("apus", "--acllog-max-len", 2)
    with logged_in(node, "+get") as wire:
        wire.pipeline([["GET", key] for key in "abc"])

    assert [entry[7] for entry in node.call("ACL", "LOG")] == [b"c", b"b"]


@pytest.mark.parametrize("kind", ["apus", "valkey"])
def test_a_client_without_a_password_cannot_fill_the_memory_with_replies(start, workers, kind):
    node = start(kind, "--requirepass", "p", workers=workers)
    with node.wire() as wire, pytest.raises(ConnectionError):
        for _ in range(300):
            wire.send((b"x" * 100 + b" y" * 30 + b"\n") * 1000)

    assert node.client(password="p").info()["client_output_buffer_limit_disconnections"] == 1


@pytest.mark.parametrize("kind", ["apus", "valkey"])
def test_a_client_gets_its_large_replies_after_reset(start, kind):
    node, value = start(kind, "--requirepass", "p"), b"x" * 20_000_000
    with node.wire() as wire:
        wire.pipeline([["AUTH", "p"], ["SET", "k", value]])

        assert wire.pipeline([["GET", "k"], ["RESET"], ["PING"]]) == [value, "RESET", "NOAUTH Authentication required."]


@pytest.mark.parametrize("kind", ["apus", "valkey"])
def test_an_open_connection_may_send_long_commands_when_the_password_is_removed(start, workers, kind):
    node = start(kind, "--requirepass", "p", workers=workers)
    with node.wire() as wire:
        assert wire.call("PING").startswith("NOAUTH")

        node.client(password="p").config_set("requirepass", "")

        assert wire.call("EXISTS", *range(20)) == 0


def test_the_server_does_not_start_with_a_part_of_an_invalid_file(start, tmp_path):
    (tmp_path / "users.acl").write_text("user a on\nuser u +nosuch\n")
    node = start("apus", "--aclfile", tmp_path / "users.acl", start=False)

    node.launch()

    assert node.wait() == 1


def test_a_saved_file_has_digests_instead_of_passwords(start, tmp_path):
    (tmp_path / "users.acl").touch()
    node = start("apus", "--aclfile", tmp_path / "users.acl")
    node.call("ACL", "SETUSER", "u", ">secret")

    assert node.call("ACL", "SAVE") == "OK"

    text = (tmp_path / "users.acl").read_text()
    assert hashlib.sha256(b"secret").hexdigest() in text and "secret" not in text


@pytest.mark.apus_only
def test_a_file_without_the_default_user_keeps_requirepass(start, tmp_path):
    (tmp_path / "users.acl").write_text("user u on\n")
    node = start("apus", "--aclfile", tmp_path / "users.acl", "--requirepass", "secret")

    with node.wire() as wire:
        assert wire.call("GET", "k").startswith("NOAUTH")
        assert wire.call("AUTH", "secret") == "OK"


@pytest.mark.apus_only
def test_a_failed_login_is_counted_and_logged_with_a_shortened_name(node):
    assert node.call("AUTH", "u" * 6000, "wrong").startswith("WRONGPASS")

    (entry,) = node.call("ACL", "LOG")
    assert entry[entry.index(b"username") + 1] == b"u" * 4096
    assert node.client().info("stats")["acl_access_denied_auth"] == 1


def test_generated_passwords_are_random_and_have_the_requested_bits(node):
    first, second, short = node.call("ACL", "GENPASS"), node.call("ACL", "GENPASS"), node.call("ACL", "GENPASS", 5)

    assert first != second and len(bytes.fromhex(first.decode())) == 32 and len(short) == 2
