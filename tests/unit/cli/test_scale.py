from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients.ssh import SshResult
from scaler.session import inventories
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.session import FakeSession, Opened, facts, session
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Host

N1, N2 = (
    host.model_copy(update={"pool": "web", "failure_domain": rack})
    for host, rack in zip(context.hosts("n1", "n2"), ("a", "b"), strict=True)
)
W1 = context.host("w1", 2)
CLOUD = "kind: gke\ncluster_name: far\nregion: europe-west1\ncluster_id: far\nproject: p\n"


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    pools = {"web": {"max": 2, "labels": {"disk": "ssd"}}}
    fake = session(tmp_path, (N1, N2), standby=(N1, N2), workers=(W1,), pools=pools)

    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: fake.cluster)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(fake))
    return fake


def run_json(*argv: str) -> tuple[int, dict[str, Any]]:
    done = CliRunner().invoke(app, [*argv, "--cluster", "prod", "--output", "json"])
    return done.exit_code, json.loads(done.stdout)


def printed(*argv: str) -> str:
    return CliRunner().invoke(app, [*argv, "--cluster", "prod"]).stdout


@pytest.mark.parametrize("option", ["--autoscaler=keep", "--rollback", "--verify", "--provider-picks"])
def test_what_only_a_cloud_has_is_refused_by_its_name(live: FakeSession, option: str) -> None:
    del live
    code, envelope = run_json("scale", "--workers", "2", option)
    assert (code, envelope["error"]["message"]) == (3, naming("prod", "self-managed", option.partition("=")[0]))


@pytest.mark.parametrize("option", [("--workers", "3"), ("--partial",)])
def test_what_only_hosts_have_is_refused_by_its_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, option: tuple[str, ...]
) -> None:
    (tmp_path / "prod" / "group_vars").mkdir(parents=True)
    (tmp_path / "prod" / "group_vars" / "all.yml").write_text(CLOUD)
    monkeypatch.setattr(inventories, "place_of", lambda _: tmp_path / "prod")
    code, envelope = run_json("scale", "--pool", "web", "--to", "3", *option)
    assert code == 3
    assert envelope["error"]["message"] == naming("far", "gke", option[0])


@pytest.mark.parametrize(
    "argv", [("--pool", "web"), ("--to", "3"), ("--workers", "3", "--to", "3"), ("--workers", "3", "--pool", "web")]
)
def test_half_a_size_or_two_are_refused(live: FakeSession, argv: tuple[str, ...]) -> None:
    del live
    code, envelope = run_json("scale", *argv)
    assert (code, envelope["error"]["hint"]) == (3, naming("--workers SIZE", "--pool POOL --to SIZE"))


def test_a_plan_has_the_hosts_their_labels_and_the_requested_size(live: FakeSession) -> None:
    code, envelope = run_json("scale", "--pool", "web", "--to", "1", "--plan")
    assert code == 0
    data = envelope["data"]
    assert ([host["name"] for host in data["plan"]["hosts"]], data["pool"]) == (["n1"], "web")
    assert (data["before"], data["size"], data["short"], data["passed_over"]) == (0, 1, 0, {})
    text = printed("scale", "--pool", "web", "--to", "1", "--plan", "--verbose")
    assert "workers of pool web 0 → 1" in text
    assert "Node n1: scaler.dev/pool=web, disk=ssd, topology.kubernetes.io/zone=a" in text
    assert live.fakes.kube.of("Node").keys() == {"m1", "w1"}


def test_the_present_size_is_nothing_to_do(live: FakeSession) -> None:
    del live
    lines = printed("scale", "--workers", "1").splitlines()
    assert lines == [naming("1 workers", "already")]


def test_too_few_hosts_exit_with_2_with_partial(live: FakeSession) -> None:
    live.fakes.ssh.machines["n2"].facts = facts(N2, swaps=["/dev/sda2"])
    code, envelope = run_json("scale", "--workers", "+2", "--yes")
    assert (code, envelope["error"]["kind"]) == (4, "preflight")
    assert envelope["error"]["message"] == naming("n2", "swap:")
    code, envelope = run_json("scale", "--workers", "+2", "--partial", "--yes")
    assert code == 2, envelope
    assert (envelope["data"]["added"], envelope["data"]["short"]) == (["n1"], 1)
    assert envelope["error"]["message"] == naming(2, 3, "workers")


def test_a_size_beyond_a_limit_exits_with_5(live: FakeSession) -> None:
    del live
    code, envelope = run_json("scale", "--pool", "web", "--to", "3")
    assert (code, envelope["error"]["message"]) == (5, naming("web", "max 2", 3))


def test_pools_are_listed_with_workers_and_standby(live: FakeSession) -> None:
    live.fakes.kube.add_node("n1", address=N1.address)
    live.cluster = live.cluster.model_copy(update={"workers": (W1, N1), "standby": (N2,)})
    code, envelope = run_json("pool", "list")
    assert code == 0
    web, others = envelope["data"]["pools"]
    assert (web["name"], web["min"], web["max"], web["workers"], web["ready"], web["standby"]) == ("web", 0, 2, 1, 1, 1)
    assert web["failure_domains"] == {"a": {"workers": 1, "standby": 0}, "b": {"workers": 0, "standby": 1}}
    assert (others["name"], others["workers"]) == (None, 1)
    assert "a 1+0  b 0+1" in printed("pool", "list")
    code, envelope = run_json("pool", "show", "web")
    assert [(each["name"], each["group"], each["ready"]) for each in envelope["data"]["machines"]] == [
        ("n1", "workers", True),
        ("n2", "standby", None),
    ]
    assert "labels and taints: disk=ssd" in printed("pool", "show", "web")


def test_a_pool_of_a_binary_cluster_is_not_a_clouds_to_change(live: FakeSession) -> None:
    del live
    for argv in (
        ["create", "x", "--like", "web", "--size", "1"],
        ["delete", "web"],
        ["autoscale", "web", "--max", "9"],
    ):
        code, envelope = run_json("pool", *argv)
        assert (code, envelope["error"]["kind"]) == (3, "input")
        assert envelope["error"]["message"] == naming("pools", "inventory")


def test_prefetch_reports_its_hosts_and_the_unreachable_ones(live: FakeSession) -> None:
    live.store.digest = lambda binary: binary.name  # type: ignore[method-assign]
    live.fakes.ssh.programs.append(lambda host, argv, _: cached(host, argv))
    live.fakes.playbooks.programs["prefetch.yml"] = lambda _host, _variables, _check: ""
    code, envelope = run_json("prefetch", "--yes")
    assert code == 0, envelope
    data = envelope["data"]
    assert (data["prefetched"], data["added"], data["present"], data["changed"]) == (["n1"], [], ["n2"], True)
    live.fakes.ssh.machines["n1"].unreachable = True
    code, envelope = run_json("prefetch", "--yes")
    assert (code, set(envelope["data"]["failed"])) == (2, {"n1"}), envelope
    text = printed("prefetch", "--plan")
    assert text == naming("n2", "already")
    assert text == naming("n1", "left out")


def cached(host: Host, argv: list[str]) -> SshResult | None:
    if argv[0] == "containerd":
        return SshResult(0, "", "")
    names = ("kubelet", "kube-proxy") if host.name == "n2" else ()
    lines = "".join(f"{name}  /var/cache/scaler/{name}\n" for name in names)
    return SshResult(0, lines, "") if argv[0] == "find" else None
