"""An archive works with the rules of real stores, with the credentials of the AWS tools, and in a shared folder."""

import os
import ssl
import subprocess
import time

import pytest

from archives import KEYS, Archive, status
from certificates import openssl
from nodes import ROOT, require
from strict_s3 import ROLE, refusal, strict_s3
from wire import wait_for

pytestmark = pytest.mark.apus_only

RIGHT = "aws_access_key_id = {}\naws_secret_access_key = {}\n".format(*KEYS)
WRONG = RIGHT.replace(KEYS[0], "other")
VARIABLES = {"AWS_ACCESS_KEY_ID": KEYS[0], "AWS_SECRET_ACCESS_KEY": KEYS[1]}
WEB = {"AWS_ROLE_ARN": ROLE, "AWS_WEB_IDENTITY_TOKEN_FILE": "~/token"}
CREDENTIALS, CONFIG = ".aws/credentials", ".aws/config"


@pytest.fixture
def store(tmp_path, monkeypatch):
    """The programs get a home folder with the keys of the store, and no setting of the caller."""
    for name in list(os.environ):
        if name.startswith(("AWS_", "SSL_CERT_")) or name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".aws").mkdir()
    (tmp_path / CREDENTIALS).write_text("[default]\n" + RIGHT)
    with strict_s3() as store:
        monkeypatch.setenv("AWS_ENDPOINT_URL_STS", store.endpoint)
        (tmp_path / "token").write_text(store.web_token + "\n")
        yield store


@pytest.fixture
def archive(store, tmp_path):
    return Archive(tmp_path, "s3://backups/shop", endpoint=store.endpoint)


def round_trip(start, archive, *options, **arguments):
    node = start("apus", *archive.options, *options, start=False).start(**arguments)
    node.call("SET", "a", 1)
    archive.catch_up()
    done = archive.run("verify")
    assert "1 key" in done.stdout + done.stderr
    return node


def complaint(archive):
    return archive.run("list", code=1).stderr


@pytest.mark.parametrize("library", [None, ".cache/curl/lib/libcurl.so.4"])
def test_each_libcurl_lists_pages_under_an_odd_prefix(start, store, tmp_path, monkeypatch, library):
    if library:
        require("a newer libcurl", (ROOT / library).exists())
        monkeypatch.setenv("LD_LIBRARY_PATH", str((ROOT / library).parent))
    store.page_size, prefix = 2, "a+b %2B&=<é>/\u0301*~'#;"
    archive = Archive(tmp_path, f"s3://backups/{prefix}", endpoint=store.endpoint)
    node = round_trip(start, archive)
    wait_for(lambda: sum(name.startswith(f"{prefix}/log/") for name in list(store.objects)) > 4)
    archive.catch_up()

    assert not store.counts["SignatureDoesNotMatch"]
    with open(f"/proc/{node.process.pid}/maps") as maps:
        assert ("curl/lib/libcurl" in maps.read()) == bool(library)


@pytest.mark.parametrize(
    ("host", "is_in_host"),
    [("localhost", True), ("{bucket}.localhost", True), ("backups.localhost", True), ("backups.localhost", False)],
)
def test_the_bucket_stands_where_the_store_wants_it(start, store, tmp_path, host, is_in_host):
    store.reads_host = is_in_host
    store.rule = lambda request: (
        None if request.is_in_host == is_in_host else refusal(403, "SecondLevelDomainForbidden")
    )
    round_trip(start, Archive(tmp_path, "s3://backups/shop", endpoint=f"http://{host}:{store.server_port}"))

    assert {name.split("/")[0] for name in list(store.objects)} == {"shop"}


@pytest.mark.parametrize("code", [400, 501])
def test_a_store_may_reject_conditions(start, store, archive, code):
    store.rule = lambda request: refusal(code, "NotImplemented") if "If-None-Match" in request.headers else None
    round_trip(start, archive)

    assert store.counts["NotImplemented"]


def test_a_denied_object_is_missing_only_if_the_list_lacks_it(start, store, archive):
    denial = refusal(403, "AccessDenied")
    store.rule = lambda request: denial if request.kind == "GET" and request.key not in store.objects else None
    round_trip(start, archive)
    store.rule = lambda request: denial if request.kind == "GET" else None

    assert "GET of shop/archive" in complaint(archive)


@pytest.mark.parametrize("code", ["kms:KeyNotFound", "NotFound", ""])
def test_only_a_list_tells_what_another_404_means(start, store, archive, code):
    """MinIO answers `kms:KeyNotFound` with this status if it cannot decrypt an object."""
    answer = refusal(404, code)
    store.rule = lambda request: answer if request.kind == "GET" and request.key not in store.objects else None
    round_trip(start, archive).stop()
    store.rule = lambda request: answer if request.kind == "GET" else None

    assert f"has failed: 404 {code}".strip() in complaint(archive)


def test_uploads_ask_for_encryption(start, store, archive):
    def policy(request):
        asked = [request.headers["x-amz-server-side-encryption" + end] for end in ("", "-aws-kms-key-id")]
        return refusal(403, "AccessDenied") if request.kind == "PUT" and asked != ["aws:kms:dsse", "alias/a"] else None

    store.rule = policy
    round_trip(start, archive, "--archive-server-side-encryption", "aws:kms:dsse", "--archive-kms-key-id", "alias/a")


def test_locked_objects_are_deleted_when_their_lock_ends(start, store, archive):
    store.rule = lambda request: refusal(409, "FileImmutable") if request.kind == "DELETE" else None
    node = round_trip(start, archive, "--archive-retention", "2s")
    oldest = min(name for name in list(store.objects) if "/log/" in name)
    wait_for(lambda: node.call("INCR", "a") and store.counts["FileImmutable"] > 1, 60)

    assert status(node)["archive_status"] == "ok"
    store.rule = lambda _: None
    wait_for(lambda: node.call("INCR", "a") and oldest not in store.objects, 60)


def test_signatures_follow_the_clock_of_the_store(start, store, archive):
    store.skew_seconds = 90_000
    round_trip(start, archive)
    store.skew_seconds = -4000
    archive.catch_up()

    assert store.counts["RequestTimeTooSkewed"]


def test_an_error_names_the_object_and_the_right_place(store, archive, tmp_path):
    store.region = "eu-west-1"
    store.rule = lambda _: refusal(301, "PermanentRedirect", Endpoint="other.localhost")

    assert "shop/archive" in (text := complaint(archive)) and "region eu-west-1" in text
    (tmp_path / CONFIG).write_text("[default]\nregion = eu-west-1\ns3 =\n  region = nested\n")
    assert "endpoint other.localhost" in complaint(archive)


def test_the_pauses_between_attempts_grow(store, archive):
    times = []
    store.rule = lambda _: times.append(time.monotonic()) or (refusal(503, "SlowDown") if len(times) < 5 else None)
    complaint(archive)

    assert all(times[index + 1] - times[index] >= 0.1 * 2**index for index in range(4))


@pytest.mark.usefixtures("store")
@pytest.mark.parametrize(("variable", "name"), [("SSL_CERT_DIR", ""), ("AWS_CA_BUNDLE", "store.pem")])
def test_a_private_authority_is_trusted(tmp_path, monkeypatch, variable, name):
    request = "req -x509 -newkey ed25519 -noenc -subj /CN=store -addext subjectAltName=IP:127.0.0.1"
    openssl(*request.split(), "-keyout", tmp_path / "key", "-out", tmp_path / "store.pem")
    openssl("rehash", tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "store.pem", tmp_path / "key")
    monkeypatch.setenv(variable, str(tmp_path / name))
    with strict_s3(context) as secure:
        assert "has no archive" in complaint(Archive(tmp_path, "s3://backups/shop", endpoint=secure.endpoint))


@pytest.mark.parametrize(
    ("files", "variables", "refused"),
    [
        ({CREDENTIALS: f"[default]\n{WRONG}"}, VARIABLES, None),
        ({CREDENTIALS: f"[a]\n{WRONG}[default] # ours\n{RIGHT}; aws_access_key_id = old"}, {}, None),
        ({CREDENTIALS: f"[default]\n{WRONG}[b]\n{RIGHT}", CONFIG: f"[profile b]\n{WRONG}"}, {"AWS_PROFILE": "b"}, None),
        ({"c": f"[profile b]\n{RIGHT}[b]\n{WRONG}"}, {"AWS_PROFILE": "b", "AWS_CONFIG_FILE": "~/c"}, None),
        ({"c": "[default]\r\n" + RIGHT.replace(" =", ":")}, {"AWS_SHARED_CREDENTIALS_FILE": "~/c"}, None),
        ({"own": RIGHT}, VARIABLES | {"AWS_ACCESS_KEY_ID": "other", "AWS_PROFILE": "b"}, None),
        ({"own": "export AWS_ACCESS_KEY_ID=\"{}\"\nAWS_SECRET_ACCESS_KEY='{}'".format(*KEYS)}, {}, None),
        ({"own": f"[only]\n{RIGHT}"}, {}, None),
        ({CREDENTIALS: f"[default]\n{WRONG}"}, WEB, None),
        ({CONFIG: f"[default]\nrole_arn = {ROLE}\nweb_identity_token_file = ~/token"}, {}, None),
        ({"token": "outdated"}, WEB, "InvalidIdentityToken"),
        ({"own": f"[default]\n{RIGHT}"}, {"AWS_PROFILE": "b"}, "no profile `b`"),
        ({CREDENTIALS: f"[default]\n{RIGHT}"}, {"AWS_PROFILE": "b"}, "`b` does not exist"),
        ({CREDENTIALS: f"[default]\n{RIGHT}"}, {"AWS_ACCESS_KEY_ID": "half"}, "aws_secret_access_key"),
        ({CONFIG: f"[default]\n{RIGHT}role_arn = {ROLE}\nsource_profile = a"}, {}, "source_profile"),
        ({CONFIG: "[default]\nsso_session = a"}, {}, "sso_session"),
        ({CONFIG: "[default]\ncredential_process = true"}, {}, "credential_process"),
        ({CREDENTIALS: f"[other]\n{RIGHT}"}, {}, "S3 needs"),
    ],
)
def test_credentials_are_those_of_the_aws_tools(store, archive, monkeypatch, files, variables, refused):
    for name, text in ({CREDENTIALS: ""} | files).items():
        (archive.folder / name).write_text(text)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    archive.access += ["--credentials-file", archive.folder / "own"] * ("own" in files)

    assert (refused or "has no archive") in complaint(archive)
    assert bool(store.counts["GET"]) == (refused is None)


def test_temporary_keys_are_kept_and_renewed_with_the_new_token(start, store, archive, tmp_path):
    store.skew_seconds = -7200
    node = round_trip(start, archive, env=os.environ | WEB)
    count = store.counts["STS"]
    node.call("CONFIG", "SET", "archive-interval", "100ms")
    archive.catch_up()
    assert store.counts["STS"] == count > 0

    with store.lock:
        store.web_token, store.session_seconds, store.keys = "rotated", 8, {KEYS[0]: store.keys[KEYS[0]]}
        (tmp_path / "token").write_text("rotated")
    wait_for(lambda: store.counts["STS"] > count)
    archive.catch_up()
    store.session_seconds = 3600
    store.rule = lambda request: refusal(403, "Away") if request.kind == "STS" and not store.counts["Away"] else None
    wait_for(lambda: any(token and end > store.now() + 60 for token, end in list(store.keys.values())), 30)
    archive.catch_up()

    assert store.counts["Away"] and not store.counts["ExpiredToken"] and "rotated" not in node.log()


@pytest.mark.parametrize(("mode", "folder_rights", "file_rights"), [(0o2770, 0o070, 0o040), (0o750, 0, 0)])
def test_the_group_of_a_shared_folder_gets_its_parts(start, tmp_path, mode, folder_rights, file_rights):
    archive = Archive(tmp_path)
    (archive.path / "log").mkdir(0o700, parents=True)
    archive.path.chmod(mode)
    for name, age in (".partial-old", 7200), (".partial-new", 60):
        (archive.path / name).touch()
        os.utime(archive.path / name, (time.time() - age,) * 2)
    round_trip(start, archive, umask=0o077).stop()

    for path in archive.path.rglob("[!.]*"):
        assert path.stat().st_mode & 0o077 == (folder_rights if path.is_dir() else file_rights), path
    assert (archive.path / ".partial-new").exists() and not (archive.path / ".partial-old").exists()


def test_a_key_refuses_unencrypted_objects(start, tmp_path):
    round_trip(start, Archive(tmp_path)).stop()
    (tmp_path / "key").write_text("k" * 32)
    archive = Archive(tmp_path, encryption_key_file=tmp_path / "key")

    assert "--allow-unencrypted" in archive.run("verify", code=1).stderr
    archive.run("verify", "--allow-unencrypted")


def test_times_are_read_as_date_reads_them(tmp_path, monkeypatch):
    def ours(text):
        done = Archive(tmp_path).run("verify", "--to", text, code=None)
        return (done.stdout + done.stderr).partition("is read as ")[2][:24]

    def theirs(text):
        seconds = subprocess.check_output(["date", "-d", text, "+@%s.%N"], text=True)
        return subprocess.check_output(["date", "-ud", seconds, "+%FT%T.%3NZ"], text=True).strip()

    monkeypatch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
    for text in (
        *("now", "14:30", "yesterday 2:30pm", "12:10 AM", "2027-01-02 7:05", "2027/1/2", "20270102"),
        *("Sat Jan  2 15:14:16 UTC 2027", "Sat 02 Jan 2027 03:14:16 PM CET", "Sat, 02 Jan 2027 15:14:16 -0500"),
        *("02 Jan 2027 15:14:16.123", "January 2, 2027 9:00", "2027-10-31 02:30 CEST", "2027-10-31 02:30 CET"),
    ):
        assert theirs(text) <= ours(text) <= theirs(text), text
    for text, same in ("20270102143005", "2027-01-02 14:30:05"), ("now-90s", "90 seconds ago"):
        assert theirs(same) <= ours(text) <= theirs(same), text
    # A time with a zone is one of today in that zone. Without the prefix, `date` takes the local day, which may differ.
    assert theirs('TZ="UTC" 7:05:09') <= ours("7:05:09 UTC") <= theirs('TZ="UTC" 7:05:09')
    for text in (
        "20270230",
        "01/02/2027",
        "25:00",
        "13:00 pm",
        "14:30 IST",
        "monday",
        "Jan 2027",
        "2027-01-02 9:00 CEST",
    ):
        assert ours(text) == "", text
