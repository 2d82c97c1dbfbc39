from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler import assets
from scaler.clients.ansible.payload import CACHE
from scaler.clients.ssh import SshResult
from scaler.errors import InputError, PreflightError
from scaler.install.binaries import worker_binaries
from scaler.inventory.role_files import roles_in
from scaler.nodes.join.steps.prefetch_hosts import PREFETCH_HOSTS as STEP
from scaler.preflight import probe
from scaler.preflight.leftovers import OF_WORKERS
from scaler.workers.prefetch.planning import PrefetchPlan, choose, prepare
from tests.fakes import context
from tests.fakes.session import FakeSession, session
from tests.messages import naming
from tests.unit.examples import settings

if TYPE_CHECKING:
    from scaler.model.inventory import Host

N1, N2 = context.hosts("n1", "n2")
W1 = context.host("w1", 20)
WANTED = {"kubelet", "kube-proxy"}


@pytest.fixture
def live(tmp_path: Path) -> FakeSession:
    n1 = N1.model_copy(update={"pool": "web"})
    live = session(tmp_path, (n1, N2, W1), standby=(n1, N2), workers=(W1,), pools={"web": {}, "empty": {}})
    digest: Any = lambda binary: f"sha-of-{binary.name}"  # noqa: E731
    live.store.digest = digest  # type: ignore[method-assign]
    live.fakes.ssh.programs.append(machine({}))
    return live


def machine(cached: dict[str, set[str]], *, runtime: bool = True) -> Any:
    """Return what answers for the caches of hosts, which hold the digests of files by these names."""

    def program(host: Host, argv: list[str], _stdin: str) -> SshResult | None:
        if argv == ["containerd", "--version"]:
            return SshResult(0 if runtime else 127, "", "")
        if argv[0] == "find":
            names = cached.get(host.name, set())
            return SshResult(0 if names else 1, "".join(f"sha-of-{n}  {CACHE}/sha-of-{n}\n" for n in sorted(names)), "")
        return None

    return program


def prepared(live: FakeSession, cached: dict[str, set[str]], *, runtime: bool = True) -> PrefetchPlan:
    live.fakes.ssh.programs[:] = [machine(cached, runtime=runtime)]
    return prepare(live, choose(live.cluster, [], None), progress=lambda _: None)


def test_chooses_all_hosts_on_standby_or_those_of_a_pool_or_the_named_ones(live: FakeSession) -> None:
    def names(chosen: tuple[Host, ...]) -> list[str]:
        return [host.name for host in chosen]

    assert names(choose(live.cluster, [], None)) == ["n1", "n2"]
    assert names(choose(live.cluster, [], "web")) == ["n1"]
    assert names(choose(live.cluster, ["w1", "n2", "w1"], None)) == ["w1", "n2"]


@pytest.mark.parametrize(
    ("names", "pool", "output"),
    [
        (["m1"], None, "m1 is neither on standby nor a worker"),
        (["n2"], "web", "n2 is not of pool web"),
        ([], "wbe", "has no pool wbe"),
        ([], "empty", "no host of pool empty is on standby"),
    ],
)
def test_an_invalid_choice_of_hosts_is_refused(
    live: FakeSession, names: list[str], pool: str | None, output: str
) -> None:
    with pytest.raises(InputError, match=output):
        choose(live.cluster, names, pool)


def test_only_hosts_whose_cache_differs_are_in_the_plan(live: FakeSession) -> None:
    ready = prepared(live, {"n1": WANTED, "n2": {"kubelet"}})
    assert ([host.name for host in ready.plan.hosts], ready.plan.present) == (["n2"], ("n1",))
    assert (ready.plan.adds_to, ready.plan.removes_from) == ("", "")
    more = prepared(live, {"n1": WANTED, "n2": WANTED | {"an-older-kubelet"}})
    assert [host.name for host in more.plan.hosts] == ["n2"]
    assert prepared(live, {"n1": WANTED, "n2": WANTED}).plan.empty


def test_a_host_without_the_distributions_runtime_is_in_the_plan(live: FakeSession) -> None:
    ready = prepared(live, {"n1": WANTED, "n2": WANTED}, runtime=False)
    assert [host.name for host in ready.plan.hosts] == ["n1", "n2"]


def test_an_unreachable_host_is_left_out_unless_no_other_is_left(live: FakeSession) -> None:
    live.fakes.ssh.machines["n1"].unreachable = True
    ready = prepared(live, {})
    assert [host.name for host in ready.plan.hosts] == ["n2"]
    assert ready.refused["n1"] == naming("SSH")
    live.fakes.ssh.machines["n2"].unreachable = True
    with pytest.raises(PreflightError, match=r"n1: .*\nn2: "):
        prepared(live, {})


def test_a_worker_that_is_not_ready_is_no_source(live: FakeSession) -> None:
    assert prepared(live, {}).plan.file_sources == {"amd64": "w1"}
    live.fakes.kube.of("Node")["w1"]["status"]["conditions"][0]["status"] = "Unknown"
    assert prepared(live, {}).plan.file_sources == {}


def test_the_description_names_each_file_and_the_cache(live: FakeSession) -> None:
    lines = "\n".join(STEP.describe(prepared(live, {}).plan, live.cluster.settings))
    assert f"Keep in {CACHE}: kubelet 1.20.2, kube-proxy 1.20.2" in lines
    assert "container runtime" in lines


def test_prefetch_has_all_roles_of_a_worker() -> None:
    assert tuple(role for role in roles_in("prefetch.yml") if role != "prefetch") == roles_in("worker_install.yml")

    def bundles(playbook: str) -> list[str]:
        text = (assets.PLAYBOOKS / playbook).read_text(encoding="utf-8")
        return [word for word in text.split() if word.startswith("_") and word.endswith("_bundle.files")]

    assert bundles("prefetch.yml") == bundles("worker_install.yml")


def test_the_cache_is_no_leftover() -> None:
    found = [path for path in (*OF_WORKERS, *probe.OF_MEMBERS) if Path(CACHE).is_relative_to(path)]
    assert found == []


def test_kube_proxy_is_not_prefetched_if_it_is_not_used() -> None:
    brought = [{binary.name for binary in worker_binaries(settings(kube_proxy_mode=mode))} for mode in ("", "none")]
    assert ("kube-proxy" in brought[0], "kube-proxy" in brought[1]) == (True, False)
