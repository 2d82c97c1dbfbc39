"""What is probed for a host that gets the files of an adopted cluster."""

from __future__ import annotations

import random

import pytest

from scaler.model.destinations import ClusterNames, Destination, HostNetwork
from scaler.preflight.reachability import targets
from tests.unit.examples import N1, cluster
from tests.unit.install.reference.workers import model_of, worker

RUNNING = HostNetwork(hosts=("10.0.9.1 registry.test", "127.0.1.1 own.test"))
MIRROR = "http://mirror.test:5000"
FILES = {
    "/etc/containerd/certs.d/docker.io/hosts.toml": (
        f'server = "https://docker.io"\n# [host."https://old.test"]\n[host."{MIRROR}/v2"]\n'
    ),
    "/etc/containerd/config.toml": f'[plugins.cri.registry.mirrors."docker.io"]\n  endpoint = ["{MIRROR}"]\n',
    "/etc/docker/daemon.json": f'{{"registry-mirrors": ["{MIRROR}"]}}',
}


def joining(texts: dict[str, str], *images: str, **fields: object) -> targets.Joining:
    model = model_of(worker(1)).model_copy(update={"texts": texts, **fields})
    names = ClusterNames(images=frozenset(images))
    return targets.Joining(cluster(), N1, "workers", model, HostNetwork(), names, offline=True)


def pulled_from(new: targets.Joining) -> list[str]:
    return [each.url for each in targets.destinations(new, RUNNING) if each.program]


@pytest.mark.parametrize("path", FILES)
def test_a_mirror_of_the_model_replaces_its_registry(path: str) -> None:
    new = joining({path: FILES[path]}, "nginx", "registry.test/shop:1", "localhost:5000/own", "r.ns.svc/own")
    assert pulled_from(new) == [MIRROR, "https://registry.test"]


def test_a_line_that_the_join_adds_counts_unless_the_host_has_its_own() -> None:
    new = joining({}, hosts=("10.0.9.2 registry.test",))
    assert targets.planned_address(new, RUNNING, "registry.test") == "10.0.9.2"
    assert targets.planned_address(new._replace(network=RUNNING), RUNNING, "registry.test") == ""
    assert targets.planned_address(new._replace(model=None), RUNNING, "registry.test") == ""


def test_a_running_hosts_own_name_gets_its_address() -> None:
    assert targets.lines_for("own.test", N1, RUNNING) == (f"{N1.address} own.test",)


def test_the_proxy_of_the_models_unit_has_its_exceptions() -> None:
    unit = "[Service]\nEnvironment=HTTPS_PROXY=http://me:secret@proxy.test:3128 NO_PROXY=.corp.test"
    new = joining({"/etc/systemd/system/containerd.service": unit}, units=("containerd.service",))
    proxies = targets.planned_proxies(new, RUNNING)
    hops = [
        targets.first_hop(Destination(f"https://{name}", "", "containerd"), proxies) for name in ("a", "a.corp.test")
    ]
    assert hops == [("proxy.test", 3128), ("a.corp.test", 443)]


def test_no_damaged_file_or_image_raises_an_error() -> None:
    chance, new = random.Random(1), joining({})  # noqa: S311 - seeded
    assert new.model

    def damaged(text: str) -> str:
        at = chance.randrange(len(text))
        return text[:at] + chance.choice(":@/[]\"' .x9\n") + text[at + chance.randrange(3) :]

    for _ in range(300):
        model = new.model.model_copy(update={"texts": {path: damaged(text) for path, text in FILES.items()}})
        names = ClusterNames(images=frozenset(damaged(image) for image in ("a.test:5000/b:1", "[fd00::1]/b", "b")))
        for each in targets.destinations(new._replace(model=model, names=names), RUNNING):
            assert targets.first_hop(each, {})[0]
