"""The files of a single member, in each form that guides write them, after its move to TLS."""

import re
import shlex
from typing import Any

import pytest
import yaml

from scaler.errors import PreflightError
from scaler.install.reference.component_files import ComponentFiles
from scaler.maintenance.growth import etcd_settings
from scaler.maintenance.growth.etcd_settings import Member
from scaler.model.inventory import EtcdClient
from tests.fakes.context import host

M1 = host("m1", 1)
API = "ExecStart=/bin/kube-apiserver \\\n  --etcd-servers=http://127.0.0.1:2379 \\\n  --v=2\n"
PLAIN = {
    "name": "controller",
    "data-dir": "/var/lib/etcd",
    "listen-client-urls": "http://127.0.0.1:2379",
    "advertise-client-urls": "http://127.0.0.1:2379",
    "initial-cluster": "controller=http://127.0.0.1:2380",
}


def with_flags(settings: dict[str, str]) -> dict[str, str]:
    flags = "".join(f" \\\n  --{flag} {value}" for flag, value in settings.items())
    return {"/etcd.service": f"ExecStart=/bin/etcd{flags}\n"}


def with_variables(settings: dict[str, str]) -> dict[str, str]:
    lines = (f'ETCD_{flag.upper().replace("-", "_")}="{value}"\n' for flag, value in settings.items())
    return {"/etcd.service": "ExecStart=/bin/etcd\n", "/etcd.env": "".join(lines)}


def with_config(settings: dict[str, str]) -> dict[str, str]:
    text = yaml.safe_dump(settings) + "client-transport-security:\n  # The certificate.\n  cert-file:\n"
    return {"/etcd.service": "ExecStart=/bin/etcd --config-file=/etcd.yml\n", "/etcd.yml": text}


def running(texts: dict[str, str], **more: Any) -> Member:
    """Return the member that systemd would start from ``texts``."""

    def command(unit: str) -> list[str]:
        return shlex.split(texts[unit].replace("\\\n", " ").removeprefix("ExecStart="))

    variables = re.findall(r'ETCD_(\w+)="?([^"\n]*)', "".join(texts.values()))
    program, *flags = command("/etcd.service")
    etcd = [program, *(f"--{name.lower().replace('_', '-')}={value}" for name, value in variables), *flags]
    setup = {
        "units": [],
        "commands": {"etcd": etcd, "kube-apiserver": command("/api.service")},
        "files": {path: {"text": text} for path, text in texts.items()},
        "kubeconfigs": {},
    }
    return Member(M1, ComponentFiles.model_validate(setup | more))


def moved(texts: dict[str, str]) -> Member:
    return running(texts | etcd_settings.changed_files(running(texts)))


@pytest.mark.parametrize("form", [with_flags, with_variables, with_config])
def test_the_member_and_the_api_server_use_tls_at_the_address(form: Any) -> None:
    texts = form(PLAIN) | {"/api.service": API}
    assert running(texts).needs_move
    member = moved(texts)
    assert not member.needs_move
    assert member.urls("listen-client-urls") == ["https://10.0.0.1:2379", "http://127.0.0.1:2379"]
    assert member.urls("listen-peer-urls") == ["https://10.0.0.1:2380"]
    assert member.setting("initial-cluster") == "controller=https://10.0.0.1:2380"
    assert {member.setting(f"{side}client-cert-auth").lower() for side in ("", "peer-")} == {"true"}
    assert {member.setting(f"{side}trusted-ca-file") for side in ("", "peer-")} == {etcd_settings.CA}
    assert member.setup.setting("kube-apiserver", "etcd-servers") == "https://10.0.0.1:2379"
    assert etcd_settings.changed_files(member) == {}


@pytest.mark.parametrize(
    ("before", "after", "lost"),
    [
        ("http://0.0.0.0:2379", ["http://127.0.0.1:2379"], ["http://0.0.0.0:2379"]),
        ("http://10.0.0.1:2379", [], ["http://10.0.0.1:2379"]),
        ("http://localhost:2379,http://10.0.0.1:2379", ["http://localhost:2379"], ["http://10.0.0.1:2379"]),
        ("https://127.0.0.1:2379", ["https://127.0.0.1:2379"], ["https://127.0.0.1:2379"]),
    ],
)
def test_nothing_stays_open_on_the_network_without_tls(before: str, after: list[str], lost: list[str]) -> None:
    texts = with_flags(PLAIN | {"listen-client-urls": before}) | {"/api.service": API}
    assert running(texts).lost_urls == lost
    assert moved(texts).urls("listen-client-urls") == ["https://10.0.0.1:2379", *after]


def test_clients_keep_their_ca_if_only_the_peer_url_is_on_loopback() -> None:
    own = {"cert-file": "/c", "key-file": "/k", "trusted-ca-file": "/ca"}
    own |= dict.fromkeys(("listen-client-urls", "advertise-client-urls"), "https://10.0.0.1:2379")
    api = (
        "ExecStart=/bin/api --etcd-servers=https://10.0.0.1:2379 --etcd-cafile=/ca --etcd-certfile=/c --etcd-keyfile=/k"
    )
    texts = with_flags(PLAIN | own) | {"/api.service": api}
    assert (running(texts).needs_move, running(texts).lost_urls) == (True, [])
    assert list(etcd_settings.changed_files(running(texts))) == ["/etcd.service"]
    assert (moved(texts).setting("trusted-ca-file"), moved(texts).needs_move) == ("/ca", False)


@pytest.mark.parametrize(("address", "replaced"), [("127.0.0.1", {"/server.crt", "/client.crt"}), ("10.0.0.1", set())])
def test_only_the_certificates_of_a_port_that_moves_are_replaced(address: str, replaced: set[str]) -> None:
    url = f"https://{address}:2379"
    settings = PLAIN | {"listen-client-urls": url, "advertise-client-urls": url, "cert-file": "/server.crt"}
    flags = f"--etcd-servers={url} --etcd-cafile=/ca.crt --etcd-certfile=/client.crt --etcd-keyfile=/client.key"
    member = running(with_flags(settings) | {"/api.service": f"ExecStart=/bin/kube-apiserver {flags}\n"})
    assert member.replaced_certificates == replaced


def test_scaler_reaches_the_member_before_and_after_the_move() -> None:
    texts = with_flags(PLAIN) | {"/api.service": API}
    before = EtcdClient(plain_http=True, bin_dir="/bin")
    after = moved(texts).client(before)
    assert (after.url(M1), after.ca, after.bin_dir) == ("https://10.0.0.1:2379", etcd_settings.CA, "/bin")
    assert running(texts).client(after) == before


def test_a_file_that_cannot_be_written_is_refused() -> None:
    member = running(with_flags(PLAIN) | {"/api.service": API}, read_only=["/api.service"])
    with pytest.raises(PreflightError, match=r"/api\.service is immutable"):
        etcd_settings.changed_files(member)
