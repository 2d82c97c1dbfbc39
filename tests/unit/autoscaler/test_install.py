from __future__ import annotations

import re
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.autoscaler import certificates, install
from scaler.autoscaler.externalgrpc.server import Certificates
from scaler.autoscaler.server import Endpoint, ServerOptions
from scaler.clients.local import units
from scaler.clients.local.process import run
from scaler.errors import InputError
from scaler.host import disk
from scaler.model.drain import Drain
from tests.unit import examples

if TYPE_CHECKING:
    from scaler.autoscaler.install import ServiceUnit
    from scaler.clients.local.process import Completed

CLUSTER = examples.cluster(settings=examples.settings(pools={"web": {}}))
PLAIN = ServerOptions(Endpoint("127.0.0.1", 8086), None)


@pytest.fixture(autouse=True)
def _places(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))


def service_unit(tmp_path: Path, how: ServerOptions = PLAIN, user: str = "root") -> ServiceUnit:
    return install.unit(CLUSTER, how, user=user, directory=tmp_path / "units")


@pytest.fixture
def written(tmp_path: Path) -> Path:
    pki = tmp_path / "pki"
    certificates.create_certificates(pki, ["10.0.0.5"], datetime.now(UTC))
    files = Certificates(pki / "server.crt", pki / "server.key", pki / "ca.crt")
    how = ServerOptions(
        Endpoint("10.0.0.5", 8086), files, Endpoint("127.0.0.1", 8087), Drain(timeout=600, allow_volume_loss=True)
    )
    unit = service_unit(tmp_path, how)
    install.install(unit, now=False)
    return unit.path


def test_the_unit_starts_the_server_with_the_given_options(written: Path, tmp_path: Path) -> None:
    command = re.search(r"^ExecStart=(.+)$", written.read_text(), re.MULTILINE)
    assert command
    argv = command[1].split()
    assert argv[1:5] == ["autoscaler", "serve", "--cluster", "/inv"]
    assert argv[5:7] == ["--listen", "10.0.0.5:8086"]
    assert argv[7:13] == [
        "--cert",
        str(tmp_path / "pki" / "server.crt"),
        "--key",
        str(tmp_path / "pki" / "server.key"),
        "--client-ca",
        str(tmp_path / "pki" / "ca.crt"),
    ]
    assert argv[13:] == ["--metrics-listen", "127.0.0.1:8087", "--timeout=600", "--allow-volume-loss"]


def test_the_unit_allows_untested_nodes_on_request(tmp_path: Path) -> None:
    assert " --allow-untested" in service_unit(tmp_path, PLAIN._replace(allow_untested=True)).text


def test_writable_paths_exist_and_are_in_the_unit(written: Path, tmp_path: Path) -> None:
    found = re.findall(r"^ReadWritePaths=(.+)$", written.read_text(), re.MULTILINE)
    assert found == ["/inv", f"{tmp_path}/state", f"{tmp_path}/cache"]
    assert (tmp_path / "state").is_dir()
    assert (tmp_path / "cache").is_dir()


def test_systemd_understands_the_unit_and_finds_it_hardened(written: Path) -> None:
    assert run(["systemd-analyze", "verify", str(written)], timeout=120).err == ""
    analysis = run(["systemd-analyze", "security", "--offline=true", "--no-pager", str(written)], timeout=120)
    level = re.search(r"Overall exposure level for \S+: (\S+) (\S+)", analysis.out)
    assert level
    assert float(level[1]) < 3
    assert level[2] == "OK"


@pytest.mark.parametrize(
    ("word", "quoted"),
    [("plain/path", "plain/path"), ("a b", '"a b"'), ('a"b', '"a\\"b"'), ("100%", "100%%"), ("$HOME", "$$HOME")],
)
def test_arguments_are_quoted(word: str, quoted: str) -> None:
    assert units.argument(word) == quoted


def test_a_dollar_is_escaped_only_where_systemd_expands_it() -> None:
    assert units.word("/home/a$b") == "/home/a$b"


def test_paths_in_tmp_are_bound_into_the_unit(tmp_path: Path) -> None:
    text = service_unit(tmp_path).text
    assert f"BindPaths={tmp_path}/state\n" in text


def test_another_user_gets_a_state_of_their_own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("SCALER_STATE_DIR")
    unit = service_unit(tmp_path, user="nobody")
    assert "User=nobody\n" in unit.text
    assert "/root" not in str(unit.service_user.state)
    assert f"ReadWritePaths={unit.service_user.state}\n" in unit.text


def test_the_cloud_config_is_what_the_autoscaler_reads(tmp_path: Path) -> None:
    assert yaml.safe_load(install.cloud_config(PLAIN)) == {
        "address": "127.0.0.1:8086",
        "grpc_timeout": "10s",
    }
    files = Certificates(*(tmp_path / name for name in "abc"))
    config = yaml.safe_load(install.cloud_config(PLAIN._replace(certificates=files)))
    assert set(config) == {"address", "key", "cert", "cacert", "grpc_timeout"}


@pytest.mark.parametrize("host", ["0.0.0.0", "::"])
def test_a_server_on_all_addresses_is_called_by_a_name_of_its_certificate(tmp_path: Path, host: str) -> None:
    certificates.create_certificates(tmp_path, ["127.0.0.1", "10.0.0.5"], datetime.now(UTC))
    files = Certificates(tmp_path / "server.crt", tmp_path / "server.key", tmp_path / "ca.crt")
    config = yaml.safe_load(install.cloud_config(ServerOptions(Endpoint(host, 8086), files)))
    assert config["address"] == "10.0.0.5:8086"


def test_reports_a_unit_that_cannot_be_written(tmp_path: Path) -> None:
    (tmp_path / "units").touch()
    with pytest.raises(InputError, match=r"/units/\S+\.service"):
        install.install(service_unit(tmp_path), now=False)


def test_a_cluster_without_pools_gets_no_unit(tmp_path: Path) -> None:
    with pytest.raises(InputError, match="no pools"):
        install.unit(examples.cluster(), PLAIN, user="", directory=tmp_path)


@pytest.mark.parametrize("action", ["autoscaler", "start timers", "stop timers"])
def test_the_links_that_enable_units_are_flushed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, action: str) -> None:
    links, unflushed = tmp_path / "units" / "default.target.wants", set[Path]()
    links.mkdir(parents=True)
    verbs: list[str] = []

    def systemctl(argv: list[str], **_: object) -> Completed:
        for verb in {"enable", "disable"}.intersection(argv):
            verbs.append(verb)
            unflushed.add(links)
        return run(["true"])

    monkeypatch.setattr(units, "SYSTEM", links.parent)
    monkeypatch.setattr(units, "require_systemd", lambda: None)
    monkeypatch.setattr(disk, "flush", lambda path: unflushed.discard(Path(path)))
    for module in (units, install):
        monkeypatch.setattr(module, "run", systemctl)
    manager = units.SystemdManager(user=False)
    if action == "autoscaler":
        install.install(service_unit(tmp_path), now=True)
    else:
        (manager.start if action == "start timers" else manager.stop)(["nightly.timer"])
    assert (len(verbs), unflushed) == (1, set())
