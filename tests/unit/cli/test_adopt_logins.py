"""scaler adopt logs in as inventories do. SSH, sudo and the jump host are servers on loopback; the cluster is fake."""

from __future__ import annotations

import json
import shlex
from contextlib import ExitStack, closing
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest
import yaml
from typer.testing import CliRunner

from scaler.adopt import control_plane, hosts, service
from scaler.cli.main import app
from scaler.clients.local.process import run
from scaler.clients.ssh import ParamikoSsh
from scaler.errors import InputError, UnreachableError
from scaler.inventory import reading
from scaler.network.load_balancers import in_place
from tests.messages import naming
from tests.servers.jump_host import JumpHost, jump_host
from tests.servers.openssh import OpenSshd, openssh, with_home
from tests.servers.sshd import PASSWORD, ROOT_PASSWORD, sshd
from tests.unit.adopt import readings
from tests.unit.inventory.files import write
from tests.vault import encrypt

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host

REACHED_AT = hosts.reached_at
ASK = ("--ask-pass", "--ask-become-pass")
TYPED = f"{PASSWORD}\n{ROOT_PASSWORD}\n"


class Site(NamedTuple):
    jump: JumpHost
    argv: list[str]
    directory: Path


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    """A master, and a worker whose name only the jump host resolves."""
    cluster = readings.cluster()

    def read(ssh: Ssh, host: Host, _: str) -> Any:
        assert ssh.run(host, ["true"]).status == 0
        return cluster.workers[0] if host.name == "n1" else cluster.masters[0]

    def fetch_keys(ssh: Ssh, known: Cluster, _: object) -> list[object]:
        assert ssh.run(known.masters[0], ["true"]).status == 0
        return []

    monkeypatch.setenv("SCALER_INVENTORIES", str(tmp_path))
    monkeypatch.setattr(hosts, "read", read)
    monkeypatch.setattr(hosts, "reached_at", lambda _: cluster.masters[0].address)
    monkeypatch.setattr(control_plane, "fetch_keys", fetch_keys)
    monkeypatch.setattr(in_place, "find", lambda *_: [])
    results = {"_fetch_kubectl": tmp_path / "known_hosts", "read_api": cluster.api, "interfaces": ()}
    for name in (*results, "_connect", "_use_endpoint", "_working_endpoint"):
        monkeypatch.setattr(service, name, lambda *_, name=name: results.get(name))
    with sshd(tmp_path) as server, jump_host(tmp_path) as jump:
        (tmp_path / "bin" / "needs-password").touch()
        argv = ["127.0.0.1", "--user=ops", f"--port={server.connection.port}", f"--key={jump.key_file}"]
        argv += [f"--jump=guard@{jump.endpoint}", f"--known-hosts={tmp_path}/known_hosts"]
        yield Site(jump, [*argv, "--ssh-address=n1=n1.example"], tmp_path / "prod")


def adopt(*argv: str, typed: str = TYPED, exit_code: int = 0) -> Any:
    done = CliRunner().invoke(app, ["adopt", *argv, "--name", "prod", "--output", "json"], input=typed)
    assert done.exit_code == exit_code, done.output
    assert not [each for each in (PASSWORD, "sesame") if each in done.output]
    return json.loads(done.stdout)


@pytest.mark.long
def test_the_inventory_gets_the_jump_host_and_its_key_but_no_password(site: Site) -> None:
    result = adopt(*site.argv, *ASK, "--trust-host-keys", "--with-keys")
    assert set(site.jump.users) == {"guard"}
    variables = yaml.safe_load((site.directory / "group_vars/all.yml").read_text())
    assert (variables["ssh_jump"], variables["ssh_jump_user"]) == (site.jump.endpoint, "guard")
    written = "".join(path.read_text() for path in site.directory.rglob("*") if path.is_file())
    assert written.count(site.jump.known_hosts_line) == 1
    assert "[n1.example]:" in written
    assert not [each for each in (PASSWORD, "sesame") if each in written]
    assert naming("ansible_password", "ansible_become_password", "ansible-vault") in result["data"]["warnings"]


@pytest.mark.long
def test_refresh_logs_in_to_each_host_as_the_inventory_says(site: Site) -> None:
    adopt(*site.argv, *ASK, "--trust-host-keys")
    assert adopt("--refresh", *ASK, "--with-keys")["data"]["differences"] == []
    with (site.directory / "group_vars/all.yml").open("a") as file:
        yaml.safe_dump({"ansible_password": PASSWORD, "ansible_become_password": ROOT_PASSWORD}, file)
    (site.directory / "group_vars/workers.yml").write_text("ssh_jump_user: other")
    adopt("--refresh")
    assert set(site.jump.users) == {"guard", "other"}


@pytest.mark.long
def test_refresh_logs_in_as_its_options_say(site: Site) -> None:
    adopt(*site.argv, *ASK, "--trust-host-keys")
    site.jump.users.clear()
    assert naming("not saved") in adopt("--refresh", *ASK, f"--jump=other@{site.jump.endpoint}")["data"]["warnings"]
    assert set(site.jump.users) == {"other"}


@pytest.mark.parametrize("options", [(), ("--yes",)])
def test_there_is_no_login_to_a_jump_host_whose_key_is_not_confirmed(site: Site, options: tuple[str, ...]) -> None:
    assert adopt(*site.argv, *ASK, *options, exit_code=3)["error"]["hint"] == naming("--trust-host-keys")
    assert (site.jump.users, site.directory.exists()) == ([], False)


@pytest.mark.parametrize(("given", "needed"), [((), ASK[0]), (ASK[:1], ASK[1])])
def test_a_refused_login_names_the_option(site: Site, given: tuple[str, ...], needed: str) -> None:
    assert adopt(*site.argv, *given, "--trust-host-keys", exit_code=7)["error"]["hint"] == naming(needed)


@pytest.mark.parametrize("option", ["--jump=a,,b", "--jump=a:0", "--jump=a b", "--jump=-x@a", "--ask-pass"])
def test_a_wrong_jump_host_or_no_password_is_refused_before_any_connection(site: Site, option: str) -> None:
    assert adopt(*site.argv, option, typed="", exit_code=3)["error"]["message"] == naming(option.partition("=")[0])
    assert site.jump.connections == []


@pytest.fixture
def servers(site: Site) -> Iterator[list[OpenSshd]]:
    """Real sshds for the site's cluster, each with a key of its own."""
    with ExitStack() as stack:
        yield [stack.enter_context(openssh(site.directory.parent, name)) for name in ("outer", "inner", "m1", "n1")]


def answering(directory: Path) -> list[str]:
    """Return the server that each host of the inventory leads to."""
    with closing(ParamikoSsh(directory / "known_hosts")) as ssh:
        return [ssh.run(host, ["printenv", "SERVER"]).out.strip() for host in reading.read(directory).hosts().values()]


@pytest.mark.long
def test_jump_hosts_with_their_own_key_work_for_scaler_and_for_plain_ssh(
    site: Site, servers: list[OpenSshd], tmp_path: Path
) -> None:
    outer, inner, m1, _ = servers
    inner.authorized_keys.write_text(outer.authorized_keys.read_text())
    key = outer.key_file.rename(tmp_path / "jane's key")
    login = [f"--port={m1.port}", f"--key={m1.key_file}", f"--jump={outer.endpoint},{inner.endpoint}"]
    argv = ["127.0.0.1", *login, "--ssh-address=n1=localhost", f"--known-hosts={tmp_path}/none", "--trust-host-keys"]
    assert "--jump-key" in adopt(*argv, exit_code=UnreachableError.exit_code)["error"]["hint"]
    adopt(*argv, f"--jump-key={key}")
    assert answering(site.directory) == ["m1", "m1"]
    written = yaml.safe_load((site.directory / "group_vars/all.yml").read_text())["ansible_ssh_common_args"]
    (tmp_path / ".ssh").symlink_to(site.directory)
    plain = ["ssh", *shlex.split(written), f"-i{m1.key_file}", f"-p{m1.port}", "127.0.0.1", "printenv SERVER"]
    assert run(plain, env=with_home(tmp_path)).out == "m1\n"


@pytest.mark.long
def test_an_alias_is_enough(
    site: Site, servers: list[OpenSshd], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    outer, inner, m1, n1 = servers
    monkeypatch.setattr(hosts, "reached_at", REACHED_AT)
    monkeypatch.setattr(hosts, "interfaces", lambda *_: ["127.0.0.1", readings.cluster().masters[0].address])
    blocks = [outer.block(), inner.block("ProxyJump outer"), m1.block("ProxyJump outer", alias="Prod_M1")]
    # No other name leads to the network.
    blocks += [n1.block("ProxyJump inner"), "Host * !outer\nProxyCommand false\n"]
    (tmp_path / "config").write_text("".join(blocks))
    adopt("Prod_M1", f"--ssh-config={tmp_path}/config", f"--known-hosts={tmp_path}/none", "--trust-host-keys")
    assert answering(site.directory) == ["m1", "n1"]
    assert reading.read(site.directory).masters[0].address == readings.cluster().masters[0].address
    assert "ansible_user" not in (site.directory / "group_vars/all.yml").read_text()
    adopt("--refresh")


def team_inventory(site: Site, directory: Path) -> dict[Path, str]:
    """Write an inventory whose group and host names are not the cluster's; return its files."""
    port, key = (next(each for each in site.argv if each.startswith(f"--{name}=")) for name in ("port", "key"))
    hosts = "[control]\nfirst ansible_host=m1.example\n[compute]\nn1 ansible_host=n1.example\n"
    variables = {"ssh_jump": site.jump.endpoint, "ssh_jump_user": "guard", "podcidr": "{{ unknown }}"}
    variables |= {"ansible_password": "{{ vault_login }}", "ansible_become_password": "{{ vault_sudo }}"}
    files = {
        "ansible.cfg": f"[defaults]\nremote_user = ops\nprivate_key_file = {key[6:]}\nvault_password_file = key\n",
        "key": "key",
        "berlin/production": f"{hosts}[all:vars]\nansible_{port[2:]}\n",
        "berlin/staging": "[control]\nother\n",
        "berlin/group_vars/all/vars.yml": json.dumps(variables),
        "berlin/group_vars/all/vault.yml": encrypt(json.dumps({"vault_login": PASSWORD, "vault_sudo": ROOT_PASSWORD})),
    }
    write(directory, files)
    return {directory / name: text for name, text in files.items()}


def adopt_in_place(*argv: str) -> Any:
    return json.loads(CliRunner().invoke(app, ["adopt", *argv, "--trust-host-keys", "--output", "json"]).stdout)


def test_a_teams_inventory_gets_only_scalers_own_files(site: Site, tmp_path: Path) -> None:
    files = team_inventory(site, tmp_path / "team")
    directory = tmp_path / "team/berlin"
    assert "MASTER" in adopt_in_place("--cluster", str(directory / "production"))["error"]["hint"]
    assert adopt_in_place("first", "--cluster", str(directory / "production")).get("error") is None
    assert {path: path.read_text() for path in files} == files
    assert {path.name for path in directory.iterdir()} == {
        "production",
        "staging",
        "group_vars",
        "scaler.yml",
        ".scaler",
    }
    cluster = reading.read(directory)
    (master,) = cluster.masters
    assert (cluster.name, master.name, master.listed_as) == ("production", "m1", "first")
    assert (master.address, cluster.etcd) == (readings.cluster().masters[0].address, (master,))
    assert [host.name for host in cluster.workers] == ["n1"]
    with pytest.raises(InputError, match=r"scaler\.yml belongs to .*production"):
        reading.read(directory / "staging")


def test_scaler_yml_is_hidden_where_ansible_reads_the_directory(site: Site, tmp_path: Path) -> None:
    team_inventory(site, tmp_path / "team")
    directory = tmp_path / "team/berlin"
    (directory / "production").rename(directory / "hosts.ini")
    with (tmp_path / "team/ansible.cfg").open("a") as file:
        file.write("inventory = berlin\n")
    assert adopt_in_place("first", "--directory", str(directory), "--name", "prod").get("error") is None
    assert not (directory / "scaler.yml").exists()
    assert (reading.read(directory).name, reading.read(directory).hosts_file) == ("prod", directory)


def test_an_inventory_without_a_master_of_the_cluster_gets_no_file(site: Site, tmp_path: Path) -> None:
    files = team_inventory(site, tmp_path / "team")
    error = adopt_in_place("m2", "--cluster", str(tmp_path / "team/berlin/production"))["error"]
    assert error["message"] == naming("m2 is no host of")
    assert {path for path in (tmp_path / "team").rglob("*") if path.is_file()} == files.keys()
