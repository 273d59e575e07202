"""Handshakes with the usual kinds of keys."""

import os
import ssl

import pytest

from certificates import Authority, openssl
from test_tls import TLS12, is_served, versions

KEYS = {
    "RSA": ["rsa:2048"],
    "RSA-PSS": ["rsa-pss"],
    "P-256": ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"],
    "P-384": ["ec", "-pkeyopt", "ec_paramgen_curve:P-384"],
    "Ed25519": ["ed25519"],
}
SETTINGS = {
    "two providers": "providers = list\n[list]\ndefault = on\nbase = on\n[on]\nactivate = 1",
    "another generator": "random = kind\n[kind]\nrandom = HASH-DRBG\ndigest = SHA256",
}


@pytest.fixture
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("authority"))


def issue(authority, name, kind, issuer):
    """Creates a certificate, in a file that also has those of its issuers."""
    (certificate, key), (chain, issuer_key) = authority.files(name), authority.files(issuer)
    subject = ["-newkey", *KEYS[kind], "-noenc", "-subj", f"/CN={name}", "-out", certificate, "-keyout", key]
    openssl("req", "-x509", "-days", 2, *subject, "-CA", chain, "-CAkey", issuer_key)
    certificate.write_text(certificate.read_text() + chain.read_text())


def start_with_user(start, authority):
    return authority.start(start, "apus", "--tls-auth-clients-user", "CN", "--user", "client", "on", "+@all")


def assert_sessions_keep_their_user(node, context):
    session = None
    for _ in range(3):
        with node.wire(context, session=session) as wire:
            assert wire.call("ACL", "WHOAMI") == b"client"
            assert wire.socket.session_reused == (session is not None)
            session = wire.socket.session


@versions
@pytest.mark.parametrize("kind", KEYS)
def test_a_chain_is_accepted_unless_a_signature_is_wrong(start, authority, kind, version):
    issue(authority, "middle", kind, "authority")
    for name in "server", "client":
        issue(authority, name, kind, "middle")
    node = start_with_user(start, authority)

    assert_sessions_keep_their_user(node, authority.context(version=version))

    file, chain = authority.files("client")[0], authority.files("middle")[0].read_text()
    damaged = bytearray(ssl.PEM_cert_to_DER_cert(file.read_text().removesuffix(chain)))
    damaged[-5] ^= 1  # A certificate ends with its signature.
    file.write_text(ssl.DER_cert_to_PEM_cert(bytes(damaged)) + chain)
    assert not is_served(node, authority.context(version=version))


@pytest.mark.parametrize("cipher", ["ECDHE-RSA-AES128-SHA256", "ECDHE-RSA-CHACHA20-POLY1305", "AES128-GCM-SHA256"])
def test_ciphers_of_tls_1_2_begin_after_the_ticket(start, authority, cipher):
    issue(authority, "server", "RSA", "authority")
    node = start_with_user(start, authority)
    node.call("CONFIG", "SET", "tls-ciphers", cipher)

    assert_sessions_keep_their_user(node, authority.context(version=TLS12, ciphers=cipher))


@pytest.mark.parametrize("setting", SETTINGS)
def test_handshakes_work_with_other_settings_of_openssl(start, authority, tmp_path, setting):
    file = tmp_path / "openssl.cnf"
    file.write_text(f"openssl_conf = main\nconfig_diagnostics = 1\n[main]\n{SETTINGS[setting]}\n")
    node = start_with_user(start, authority)
    node.restart(env=os.environ | {"OPENSSL_CONF": str(file)})

    assert_sessions_keep_their_user(node, authority.context())
