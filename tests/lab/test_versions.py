"""The main flows on old and new Kubernetes, each with the etcd and the containerd that go with it."""

from __future__ import annotations

import json
import os
import re

import pytest

from scaler.model import versions
from tests.lab.conftest import running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.rotating("release")]

NEWEST = ".".join(map(str, versions.LAST))
RELEASES = (os.environ.get("RELEASES") or "1.20 1.30 1.34 newest").replace("newest", NEWEST).split()


@pytest.mark.parametrize("release", RELEASES)
def test_nodes_and_masters_are_added_and_removed(release: str, tmp_path_factory: pytest.TempPathFactory) -> None:
    name = f"k{release.replace('.', '-')}"
    up = ("--kubernetes", release, "--masters", "3", "--workers", "2")
    with running_cluster(name, tmp_path_factory.mktemp("state"), up=up) as cluster:
        variables = cluster.variables.read_text()
        cluster.variables.write_text(f"{variables}verify_pods: {{container: {{securityContext: {{runAsUsr: 7}}}}}}\n")
        assert re.search("unknown field.*runAsUsr", str(cluster.add("n1", "--plan")))
        cluster.variables.write_text(variables)
        for verb, *argv in (("add-node", "n1", "n2"), ("add-master", "m2", "m3")):
            code, envelope = cluster.change(verb, *argv)
            assert code == 0, json.dumps(envelope["error"])
        assert {
            node["status"]["nodeInfo"]["kubeletVersion"].rpartition(".")[0] for node in cluster.nodes().values()
        } == {f"v{versions.release(release)}"}
        verified = cluster.scaler("verify", "n1", "--cluster", name, "--output", "json")
        assert verified.status == 0, json.loads(verified.out)["error"]
        for verb, *argv in (("remove-node", "n1"), ("remove-master", "m3", "--allow-even")):
            code, envelope = cluster.change(verb, *argv)
            assert code == 0, json.dumps(envelope["error"])
        assert sorted(cluster.nodes()) == ["m1", "m2", "n2"]
