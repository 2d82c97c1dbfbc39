"""Inventories whose hosts are aliases of an SSH configuration."""

from __future__ import annotations

import json
import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.access import trust
from scaler.cli.main import app
from scaler.cli.options import NewHostFlags
from scaler.clients.ssh.hops import hop_of
from scaler.errors import InputError
from scaler.inventory import preview, reading, writing
from scaler.jobs.cronjob import files
from scaler.model.inventory import Host
from scaler.nodes.join import new_hosts
from scaler.runs import resume
from tests.interface.shape import assert_keeps
from tests.servers.openssh import openssh
from tests.unit.cli.new_hosts import with_inventory

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster

CONFIG = """\
Match exec "echo %n >>evaluated"
Host m1
HostName 192.0.2.11
Host n7
HostName 192.0.2.17
Host *
User ops
ProxyCommand false
"""


@pytest.fixture(autouse=True)
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SCALER_INVENTORIES", str(tmp_path))
    Path("config").write_text(CONFIG)


def scaler(line: str) -> Any:
    return json.loads(CliRunner().invoke(app, [*shlex.split(line), "--output", "json"]).stdout)


def new(options: str) -> Cluster:
    assert not scaler(f"inventory new prod {options}").get("error")
    return reading.read(Path.cwd() / "prod")


def test_an_alias_is_not_the_address_in_the_cluster() -> None:
    cluster = new("--masters m1 --ssh-config config")
    assert (cluster.masters[0].address, cluster.settings.api_endpoint) == ("192.0.2.11", "192.0.2.11:6443")


def test_the_configuration_is_not_evaluated_for_many_workers() -> None:
    cluster = new("--masters m1 --ssh-config config")
    cluster.hosts_file.write_text("masters: {hosts: {m1: }}\netcd: {hosts: {m1: }}\nworkers: {hosts: {'w[1:500]': }}\n")
    cluster = reading.read(cluster.directory)
    assert len(cluster.workers) == 500
    assert set(Path("evaluated").read_text().split()) == {"localhost", "m1"}
    (grown,) = preview.as_members(cluster, new_hosts.choose(cluster, ["n7"]), "workers")
    assert grown.address == "192.0.2.17"


@pytest.mark.parametrize(
    ("option", "word", "flags", "user"),
    [
        ("--ssh-config config", "n7", NewHostFlags(), "ops"),
        ("--ssh-config config", "w=n7", NewHostFlags(user="root"), "root"),
        ("", "w=n7", NewHostFlags(ssh_config="config"), "ops"),
    ],
)
def test_a_new_host_keeps_its_way_in_the_inventory(option: str, word: str, flags: NewHostFlags, user: str) -> None:
    cluster = new(f"--masters 192.0.2.11 {option}")
    (host,) = new_hosts.choose(cluster, flags.parse_hosts([word]))
    writing.move(cluster, [host], "workers")
    (worker,) = reading.read(cluster.directory).workers
    assert (worker.address, hop_of(worker.connection).user) == ("192.0.2.17", user)
    assert worker.connection == host.connection
    assert ("-F" in cluster.hosts_file.read_text()) == bool(flags.ssh_config)


def test_a_resumed_run_takes_the_proxy_command_from_the_inventory() -> None:
    cluster = new("""--masters 192.0.2.11 --set 'ansible_ssh_common_args=-o ProxyCommand="false hunter2"'""")
    (host,) = new_hosts.choose(cluster, NewHostFlags().parse_hosts(["w=192.0.2.17"]))
    assert "hunter2" not in host.model_dump_json() + str(scaler("inventory show -c prod"))
    resumed = resume._current_host(cluster, Host.model_validate_json(host.model_dump_json()))
    assert hop_of(resumed.connection).proxy_command == "false hunter2"


@pytest.mark.parametrize("source", ["fingerprints", "known_hosts"])
def test_the_keys_of_all_hops_can_be_trusted(tmp_path: Path, source: str) -> None:
    with openssh(tmp_path, "outer") as outer, openssh(tmp_path, "inner") as inner, openssh(tmp_path, "m1") as m1:
        Path("config").write_text(outer.block() + inner.block() + m1.block("ProxyJump outer,inner"))
        cluster = new("--masters m1 --node-ip m1=192.0.2.11 --ssh-config config")
        if source == "known_hosts":
            scaler("trust -c prod --known-hosts known_hosts")
            assert trust.unknown(cluster) == ()
        else:
            for _ in (outer, inner):
                hint = scaler("trust -c prod")["error"]["hint"]
                scaler(hint.rpartition("scaler ")[2] + " -c prod")
        assert not scaler("trust -c prod").get("error")


@pytest.mark.parametrize("master_option", ["ProxyJump outer", "ProxyCommand false"])
def test_a_jump_host_of_only_some_hosts_can_be_trusted(tmp_path: Path, master_option: str) -> None:
    with openssh(tmp_path, "outer") as outer, openssh(tmp_path, "inner") as inner, openssh(tmp_path, "n1") as n1:
        hosts = n1.block(master_option, alias="m1") + n1.block("ProxyJump outer,inner")
        Path("config").write_text(outer.block() + inner.block() + hosts)
        cluster = new("--masters m1 --workers n1 --node-ip m1=192.0.2.11 --node-ip n1=192.0.2.21 --ssh-config config")
        cluster.settings.known_hosts.write_text(outer.known_hosts_line)
        command = scaler("trust -c prod")["error"]["hint"].rpartition("scaler ")[2]
        assert command.startswith("trust inner ")
        assert scaler(command)["ok"]
        shown = scaler("trust n1 -c prod")
        assert (shown["ok"], list(shown["data"])) == (True, ["hosts"])
        assert_keeps("trust", shown)


@pytest.mark.parametrize("name", ["-V", "a b", "a;b"])
def test_ssh_gets_only_host_names(name: str) -> None:
    with pytest.raises(InputError, match="is not a host name"):
        trust.targets(new("--masters m1 --ssh-config config"), [name], None)


@pytest.mark.parametrize("options", ["--ssh-config missing", "--jump-key config", "--jump a --jump-key missing"])
def test_a_wrong_option_is_named(options: str) -> None:
    assert options.split()[-2] in scaler(f"inventory new prod --masters 192.0.2.11 {options}")["error"]["message"]


def test_a_cronjob_gets_the_key_of_the_jump_host(tmp_path: Path) -> None:
    Path("key").touch()
    cluster = new("--masters 192.0.2.11 --jump gate --jump-key key --set ansible_password=x")
    assert tmp_path / "key" in files._credentials(cluster)


def test_a_cronjob_cannot_have_a_configuration() -> None:
    with pytest.raises(InputError, match="m1 is reached by an SSH configuration"):
        list(files._credentials(new("--masters m1 --ssh-config config")))


def test_a_worker_joins_by_its_alias(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    Path("config").write_text(f"Host N4\nHostName 10.0.0.24\n{CONFIG}")
    text = "[masters]\nm1 ansible_host=10.0.0.1\n[etcd]\nm1\n[workers]\nw1 ansible_host=10.0.0.2\n"
    live = with_inventory(tmp_path, monkeypatch, "hosts.ini", f"{text}[all:vars]\nuse_ssh_config=config\n")
    for _ in range(2):
        assert not scaler("add-node N4 -c prod --yes").get("error")
    assert "n4" in live.fakes.kube.of("Node")
    worker = reading.read(tmp_path / "hosts.ini").hosts()["n4"]
    assert (worker.address, str(hop_of(worker.connection))) == ("10.0.0.24", "ops@10.0.0.24:22")
