"""Certificates for tests, and servers and clients that use them."""

import ssl
import subprocess

from nodes import free_port
from wire import Wire


def openssl(*arguments):
    done = subprocess.run(["openssl", *map(str, arguments)], capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    return done.stdout


class Authority:
    """A certificate authority in a folder. It has issued the certificates "server" and "client"."""

    def __init__(self, folder):
        self.folder = folder
        self.file, self.key = self._create("authority")
        self.issue("server")
        self.issue("client")

    def files(self, name):
        """Returns the paths of a certificate and of its key."""
        return self.folder / f"{name}.crt", self.folder / f"{name}.key"

    def issue(self, name, *options):
        """Creates or replaces the certificate with this common name."""
        return self._create(name, "-CA", self.file, "-CAkey", self.key, *options)

    def _create(self, name, *options):
        certificate, key = self.files(name)
        openssl(
            "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-days", 2,
            "-subj", f"/CN={name}", "-out", certificate, "-keyout", key, *options,
        )
        return certificate, key

    def directives(self):
        certificate, key = self.files("server")
        return ["--tls-cert-file", certificate, "--tls-key-file", key, "--tls-ca-cert-file", self.file]

    def tool_options(self):
        """Returns the options for redis-cli and redis-benchmark."""
        certificate, key = self.files("client")
        return ["--tls", "--cert", str(certificate), "--key", str(key), "--cacert", str(self.file)]

    def context(self, name="client", version=None, ciphers=None):
        """Returns the SSL context of a client with the certificate `name`, or without a certificate if `name` is None.
        """
        context = ssl.create_default_context(cafile=self.file)
        context.check_hostname = False
        context.verify_flags = ssl.VERIFY_DEFAULT
        if name:
            context.load_cert_chain(*self.files(name))
        if version:
            context.minimum_version = context.maximum_version = version
        if ciphers:
            context.set_ciphers(ciphers)
        return context

    def start(self, start, kind, *options, **keywords):
        """Starts a server that uses only TLS. Its methods `wire` and `call` use TLS, too."""
        port, context = free_port(), self.context()
        node = start(
            kind, "--port", 0, "--tls-port", port, "--tls-cluster", "yes", "--tls-replication", "yes",
            "--repl-diskless-sync-delay", 0, *self.directives(), *options, port=port, **keywords,
        )
        node.wire = lambda context=context, **arguments: secure_wire(node.address, context, **arguments)
        return node


def secure_wire(address, context, session=None, **arguments):
    wire = Wire(address, **arguments)
    wire.socket = context.wrap_socket(wire.socket, session=session)
    return wire
