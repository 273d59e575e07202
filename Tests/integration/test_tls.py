"""TLS for clients: data, protocols, ciphers, sessions, certificates, reloading, and hostile peers."""

import contextlib
import os
import random
import shutil
import socket
import ssl
import subprocess

import pytest

from certificates import Authority, openssl, secure_wire
from nodes import ROOT, free_port
from wire import Closed, Wire, command, wait_for, wait_for_value

TLS12, TLS13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
AES128, AES256 = "ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES256-GCM-SHA384"
versions = pytest.mark.parametrize("version", [TLS12, TLS13], ids=["1.2", "1.3"])


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="module")
def secure(lasting, authority, workers):
    """A server whose configuration no test changes."""
    return authority.start(lasting, "apus", workers=workers)


@pytest.fixture
def node(start, authority):
    return authority.start(start, "apus")


def is_served(node, context):
    try:
        with node.wire(context) as wire:
            return wire.call("PING") == "PONG"
    except (ssl.SSLError, ConnectionError, Closed):
        return False


def openssl_with_diffie_hellman():
    """Returns an `openssl` with DHE ciphers, and the environment in which a server uses its libraries.

    Some builds of OpenSSL lack these ciphers. The one that is installed with Valkey has them.
    """
    if subprocess.run(["openssl", "ciphers", "DHE"], capture_output=True).returncode == 0:
        return "openssl", None
    folder = ROOT / ".cache/valkey"
    if not (folder / "bin/openssl").exists():
        pytest.skip("OpenSSL has no DHE ciphers")
    return folder / "bin/openssl", os.environ | {"LD_PRELOAD": f"{folder}/lib/libcrypto.so.3 {folder}/lib/libssl.so.3"}


class Records:
    """A client that gives the test its encrypted bytes instead of sending them."""

    def __init__(self, node, context):
        self.wire, self.input, self.output = Wire(node.address), ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.input, self.output)

    def hello(self):
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.do_handshake()
        return self.output.read()

    def complete(self, operation):
        while True:
            try:
                return operation()
            except ssl.SSLWantReadError:
                if self.output.pending:
                    self.wire.send(self.output.read())
                data = self.wire.socket.recv(1 << 16)
                assert data, "the server has closed the connection"
                self.input.write(data)

    def encrypt(self, *pieces):
        """Returns the bytes of one TLS record per piece. On the first call, the last handshake bytes precede the
        records.
        """
        self.complete(self.tls.do_handshake)
        for piece in pieces:
            self.tls.write(piece)
        return self.output.read()

    def read(self):
        return self.complete(self.tls.read)


class TestData:
    @versions
    def test_values_around_the_sizes_of_records_and_buffers(self, secure, authority, version):
        with secure.wire(authority.context(version=version)) as wire:
            for size in [0, 3_000_000] + [edge - less for edge in (1 << 14, 1 << 16) for less in range(-1, 28)]:
                value = random.Random(size).randbytes(size)
                assert wire.call("ECHO", value) == value

    def test_a_late_reader_gets_all_replies_before_the_end(self, secure):
        value = random.Random(1).randbytes(10_000)
        with secure.wire() as wire:
            wire.pipeline([("SET", "key", value), ("DEL", "done")])
            wire.send(command("GET", "key") * 2000 + command("SET", "done", 1) + command("QUIT"))
            wait_for(lambda: secure.call("EXISTS", "done"))

            assert all(wire.read() == value for _ in range(2000))
            assert wire.until_closed() == b"+OK\r\n+OK\r\n"

    def test_a_late_subscriber_gets_all_messages(self, secure):
        messages = [b"%5d" % number * 4000 for number in range(500)]
        with secure.wire() as subscriber, secure.wire() as publisher:
            subscriber.call("SUBSCRIBE", "channel")
            for message in messages:
                publisher.call("PUBLISH", "channel", message)

            assert all(subscriber.read()[2] == message for message in messages)

    @pytest.mark.parametrize("step", [1, 10_000])
    def test_a_command_can_follow_the_handshake_in_pieces_or_in_one_packet(self, secure, authority, step):
        client = Records(secure, authority.context())
        data = client.encrypt(command("PING"))
        for offset in range(0, len(data), step):
            client.wire.send(data[offset:offset + step])

        assert client.read() == b"+PONG\r\n"

    def test_a_command_can_have_a_record_for_each_byte(self, secure, authority):
        client = Records(secure, authority.context())
        client.wire.send(client.encrypt(*(bytes([byte]) for byte in command("SET", "key", "v" * 40_000))))

        assert client.read() == b"+OK\r\n"

    def test_a_blocked_client_that_leaves_is_removed(self, secure):
        with secure.wire() as wire:
            wire.send(command("BLPOP", "list", 0))
            wait_for(lambda: b"blocked_clients:1" in secure.call("INFO", "clients"))

        wait_for(lambda: b"blocked_clients:0" in secure.call("INFO", "clients"))


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
class TestNegotiation:
    @pytest.mark.parametrize("protocols, expected", [
        ("", [TLS12, TLS13]), ("TLSv1.2", [TLS12]), ("tlsv1.3", [TLS13]), ("TLSv1.1 TLSv1.2", [ssl.TLSVersion.TLSv1_1, TLS12]),
    ])
    def test_only_the_configured_protocols_are_accepted(self, node, authority, protocols, expected):
        ciphers = "DEFAULT:@SECLEVEL=0"
        assert node.call("CONFIG", "SET", "tls-protocols", protocols, "tls-ciphers", ciphers) == "OK"

        known = [ssl.TLSVersion.TLSv1, ssl.TLSVersion.TLSv1_1, TLS12, TLS13]
        assert [v for v in known if is_served(node, authority.context(version=v, ciphers=ciphers))] == expected

    @pytest.mark.parametrize("ciphers", ["eNULL", "aNULL"])
    def test_ciphers_without_encryption_or_authentication_are_refused(self, secure, authority, ciphers):
        assert not is_served(secure, authority.context(version=TLS12, ciphers=ciphers + ":@SECLEVEL=0"))

    def test_directives_choose_the_cipher(self, node, authority):
        def chosen(version):
            with node.wire(authority.context(version=version, ciphers=f"{AES256}:{AES128}")) as wire:
                return wire.socket.cipher()[0]

        node.call("CONFIG", "SET", "tls-ciphers", f"{AES128}:{AES256}", "tls-ciphersuites", "TLS_CHACHA20_POLY1305_SHA256")
        assert (chosen(TLS12), chosen(TLS13)) == (AES256, "TLS_CHACHA20_POLY1305_SHA256")
        node.call("CONFIG", "SET", "tls-prefer-server-ciphers", "yes")
        assert chosen(TLS12) == AES128

    def test_only_valid_parameters_for_the_key_exchange_are_loaded(self, node, authority, tmp_path):
        openssl("genpkey", "-genparam", "-algorithm", "DH", "-pkeyopt", "group:ffdhe2048", "-out", tmp_path / "dh.pem")

        assert node.call("CONFIG", "SET", "tls-dh-params-file", str(authority.file)).startswith("ERR")
        assert node.call("CONFIG", "SET", "tls-dh-params-file", str(tmp_path / "dh.pem")) == "OK"

    @pytest.mark.parametrize("bits", [3072, 4096])
    def test_the_key_exchange_uses_the_configured_parameters(self, node, authority, tmp_path, bits):
        program, environment = openssl_with_diffie_hellman()
        node.restart(env=environment)
        # Ciphers with Diffie-Hellman parameters need an RSA key. Without the file, this key would select 2048 bits.
        certificate, key, file = tmp_path / "rsa.crt", tmp_path / "rsa.key", tmp_path / "dh.pem"
        openssl("req", "-x509", "-newkey", "rsa:2048", "-noenc", "-subj", "/CN=rsa", "-out", certificate, "-keyout", key)
        openssl("genpkey", "-genparam", "-algorithm", "DH", "-pkeyopt", f"group:ffdhe{bits}", "-out", file)
        node.call("CONFIG", "SET", "tls-cert-file", certificate, "tls-key-file", key, "tls-auth-clients", "no", "tls-dh-params-file", file)

        words = [program, "s_client", "-tls1_2", "-cipher", "DHE", "-connect", f"127.0.0.1:{node.port}"]
        report = subprocess.run(words, input="", capture_output=True, text=True, timeout=60).stdout

        assert f"Temp Key: DH, {bits} bits" in report

    def test_renegotiation_is_refused(self, secure, authority):
        certificate, key = authority.files("client")
        words = ["openssl", "s_client", "-tls1_2", "-connect", f"127.0.0.1:{secure.port}", "-cert", certificate, "-key", key]
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as client:
            client.stdin.write(b"R\n")
            client.stdin.flush()
            client.wait(20)

            assert b"no renegotiation" in client.stderr.read()

    @versions
    @pytest.mark.parametrize("caching", ["yes", "no"])
    def test_sessions_are_resumed_only_with_caching(self, node, authority, version, caching):
        node.call("CONFIG", "SET", "tls-session-caching", caching)
        context = authority.context(version=version)
        with node.wire(context) as first:
            first.call("PING")
            with node.wire(context, session=first.socket.session) as second:
                assert second.call("PING") == "PONG"
                assert second.socket.session_reused == (caching == "yes")

    @pytest.mark.parametrize("size, is_resumed", [(2, False), (100, True)])
    def test_a_full_cache_drops_the_oldest_session(self, node, authority, size, is_resumed):
        node.call("CONFIG", "SET", "tls-session-cache-size", size)
        context = authority.context(version=TLS12)
        context.options |= ssl.OP_NO_TICKET  # A session with a ticket needs no cache.
        wires = [node.wire(context) for _ in range(5)]

        assert node.wire(context, session=wires[0].socket.session).socket.session_reused == is_resumed

    def test_sessions_get_the_configured_lifetime(self, node):
        node.call("CONFIG", "SET", "tls-session-cache-timeout", 77)
        with node.wire() as wire:
            wire.call("PING")

            assert wire.socket.session.ticket_lifetime_hint == 77


class TestCertificates:
    @versions
    def test_clients_need_a_certificate_as_configured(self, node, authority, tmp_path, version):
        valid, missing, foreign = (authority.context(name, version) for name in ("client", None, None))
        foreign.load_cert_chain(*Authority(tmp_path).files("client"))

        for mode, expected in (("yes", [True, False, False]), ("optional", [True, True, False]), ("no", [True] * 3)):
            node.call("CONFIG", "SET", "tls-auth-clients", mode)
            assert [is_served(node, context) for context in (valid, missing, foreign)] == expected

    def test_authorities_can_be_in_a_folder(self, node, authority, tmp_path):
        shutil.copy(authority.file, tmp_path)
        openssl("rehash", tmp_path)

        assert node.call("CONFIG", "SET", "tls-ca-cert-file", "", "tls-ca-cert-dir", tmp_path) == "OK"
        assert node.call("PING") == "PONG"

    def test_an_encrypted_key_needs_its_password(self, node, authority, tmp_path):
        key = tmp_path / "encrypted.key"
        openssl("pkey", "-in", authority.files("server")[1], "-aes256", "-passout", "pass:secret", "-out", key)

        assert "Unable to update TLS" in node.call("CONFIG", "SET", "tls-key-file", key)
        assert node.call("CONFIG", "SET", "tls-key-file", key, "tls-key-file-pass", "secret") == "OK"

    def test_the_key_for_outgoing_connections_has_its_own_password(self, node, secure, authority, tmp_path):
        (certificate, plain), key = authority.files("client"), tmp_path / "encrypted.key"
        openssl("pkey", "-in", plain, "-aes256", "-passout", "pass:secret", "-out", key)
        change = ["CONFIG", "SET", "tls-client-cert-file", certificate, "tls-client-key-file", key]
        node.call("SET", "moved", "value")

        assert "Unable to update TLS" in node.call(*change, "tls-key-file-pass", "secret")
        assert node.call(*change, "tls-client-key-file-pass", "secret") == "OK"
        assert node.call("MIGRATE", *secure.address, "moved", 0, 5000, "REPLACE") == "OK"

    @pytest.mark.apus_only
    def test_info_shows_certificates_as_in_valkey(self, start, node, authority):
        valkey = authority.start(start, "valkey")
        ours, theirs = (dict(line.split(b":") for line in n.call("INFO", "tls").split()[2:]) for n in (node, valkey))

        assert list(ours) == list(theirs)
        for name, value in ours.items():
            assert value == theirs[name] if b"serial" in name else abs(int(value) - int(theirs[name])) < 60

    @pytest.mark.apus_only
    @pytest.mark.parametrize("field", ["CN", "URI", "off"])
    def test_certificates_select_users_as_in_valkey(self, start, authority, field):
        for name in ("alice", "disabled", "unknown"):
            authority.issue(name, "-addext", f"subjectAltName=DNS:alice,URI:urn:other,URI:urn:{name}")

        def observe(kind):
            node = authority.start(start, kind, "--tls-auth-clients", "optional")
            with node.wire() as wire:
                for prefix in ("", "urn:"):
                    wire.call("ACL", "SETUSER", prefix + "alice", "on", ">secret", "+acl")
                    wire.call("ACL", "SETUSER", prefix + "disabled", "off", "+acl")
                wire.call("CONFIG", "SET", "tls-auth-clients-user", field, "requirepass", "secret")
                replies = [
                    node.wire(authority.context(name)).pipeline([("ACL", "WHOAMI"), ("GET", "key")])
                    for name in ("alice", "disabled", "unknown", None)
                ]
                return replies, [entry[:10] for entry in wire.call("ACL", "LOG")]

        assert observe("apus") == observe("valkey")


class TestConfiguration:
    def test_a_running_server_can_begin_to_use_tls(self, start, authority, workers):
        node, port = start("apus", *authority.directives(), workers=workers), free_port()

        assert node.call("CONFIG", "SET", "tls-port", port) == "OK"

        assert secure_wire((node.host, port), authority.context()).call("PING") == node.call("PING") == "PONG"

    @pytest.mark.apus_only
    @pytest.mark.parametrize("limit", [1, 20])
    def test_a_turn_accepts_a_limited_number_of_connections(self, start, authority, limit):
        port, context = free_port(), authority.context()
        node = start("apus", *authority.directives(), "--tls-port", port, "--max-new-tls-connections-per-cycle", limit)
        first = node.wire()
        before = first.descriptor()
        node.pause()
        waiting = [Wire((node.host, port)) for _ in range(40)]
        plain = node.wire()
        node.resume()

        # Descriptors show the order of acceptance. The server may also have a file open for a moment.
        assert plain.descriptor() - before - 1 == pytest.approx(limit, abs=3)
        waiting[-1].socket = context.wrap_socket(waiting[-1].socket)
        assert waiting[-1].call("PING") == "PONG"

    def test_a_silent_handshake_ends_after_ten_seconds(self, start, authority):
        port = free_port()
        node = start("apus", *authority.directives(), "--tls-port", port)

        with Wire((node.host, port)) as silent:
            assert not silent.is_closed(within=1) and silent.is_closed(within=30)

    def test_wrong_settings_are_refused_as_in_redis(self, start, node, authority):
        redis = authority.start(start, "redis")
        names = ["cert-file", "key-file", "ca-cert-file", "dh-params-file", "protocols", "ciphers", "ciphersuites"]
        others = [("key-file", authority.files("client")[1]), ("ca-cert-file", ""), ("cert-file", "")]

        for name, value in [(name, "wrong") for name in names] + others:
            assert node.call("CONFIG", "SET", "tls-" + name, value) == redis.call("CONFIG", "SET", "tls-" + name, value) != "OK"

    def test_a_server_without_its_certificate_does_not_start(self, start):
        node = start("apus", "--tls-port", free_port(), start=False).launch()

        assert node.wait() == 1
        assert "No tls-cert-file configured!" in node.log()

    @pytest.mark.apus_only
    def test_new_files_are_loaded_and_damaged_ones_are_not(self, start, tmp_path):
        authority = Authority(tmp_path)
        node = authority.start(start, "apus")
        old = node.wire()

        def serial():
            with node.wire() as wire:
                return wire.socket.getpeercert()["serialNumber"]

        certificate, _ = authority.issue("server", "-set_serial", 1)
        old.call("CONFIG", "SET", "tls-cert-file", certificate)
        assert serial() == "01"

        old.call("CONFIG", "SET", "tls-auto-reload-interval", 1)
        certificate.write_text("damaged")
        node.wait_for_log("Background TLS reload failed")
        assert serial() == "01"

        authority.issue("server", "-set_serial", 2)
        wait_for_value("02", serial, every=0.1)
        assert old.call("PING") == "PONG"


class TestHostilePeers:
    def test_plain_commands_are_not_answered(self, secure):
        with Wire(secure.address) as wire:
            wire.send(command("PING"))
            assert b"PONG" not in wire.until_closed()

    def test_a_changed_record_ends_the_connection(self, secure, authority):
        client = Records(secure, authority.context())
        data = client.encrypt(command("PING"), command("SET", "forged", 1))
        client.wire.send(data[:-1] + bytes([data[-1] ^ 1]))

        client.wire.until_closed()
        assert secure.call("EXISTS", "forged") == 0

    def test_damaged_handshakes_leave_no_descriptors(self, node, authority):
        before, generator, context = node.descriptor_count(), random.Random(1), authority.context()
        for _ in range(300):
            client = Records(node, context)
            hello = bytearray(client.hello())
            hello[generator.randrange(len(hello))] = generator.randrange(256)
            client.wire.send(hello[:generator.randrange(2 * len(hello))])
            client.wire.close()

        assert node.call("PING") == "PONG"
        wait_for(lambda: node.descriptor_count() <= before)

    @pytest.mark.apus_only
    def test_stalled_handshakes_are_closed_to_admit_new_clients(self, node, authority):
        node.call("CONFIG", "SET", "maxclients", 10)
        before, context = node.descriptor_count(), authority.context()
        slow = [Wire(node.address) for _ in range(100)]

        assert is_served(node, context)
        assert slow[0].is_closed(within=5)
        assert node.descriptor_count() < before + 25 + 32  # Replicas and administrators have 32 spare places.

    def test_a_full_server_sends_its_error_encrypted(self, node):
        with node.wire() as first:
            first.call("CONFIG", "SET", "maxclients", 1)

            assert node.wire().read() == "ERR max number of clients reached"


def test_the_memory_of_openssl_counts_for_its_client(node):
    def memory():
        return int(node.call("INFO", "memory").split(b"mem_clients_normal:")[1].split()[0])

    before = memory()
    with contextlib.ExitStack() as stack:
        for _ in range(20):
            assert stack.enter_context(node.wire()).call("PING") == "PONG"

        # OpenSSL has a buffer of 16 KiB for each direction.
        assert memory() - before > 20 * 32 * 1024


def test_a_replica_that_is_dropped_during_its_snapshot_gets_close_notify(node):
    """Without this alert, the TLS library of Tcl loops forever."""
    node.call("SET", "k", "v")
    node.call("CONFIG", "SET", "repl-diskless-sync-delay", 0, "rdb-key-save-delay", 10_000_000)
    with node.wire() as wire:
        wire.socket.suppress_ragged_eofs = False
        wire.send(command("SYNC"))
        wait_for(lambda: "Background RDB transfer started" in node.log(), what="the snapshot begins")

        node.call("CLIENT", "KILL", "TYPE", "replica")

        while wire.socket.recv(1000):  # Raises SSLEOFError if the alert is missing.
            pass


@pytest.mark.apus_only
def test_clients_that_have_left_get_no_answer_to_their_hello(node, authority):
    clients = [Records(node, authority.context()) for _ in range(50)]
    assert is_served(node, authority.context())
    node.pause()
    for client in clients:
        client.wire.send(client.hello())
        client.wire.socket.shutdown(socket.SHUT_WR)
    node.resume()

    assert is_served(node, authority.context())
    for client in clients:
        with client.wire, contextlib.suppress(ConnectionResetError):
            assert client.wire.socket.recv(1) == b""
