"""Hosts as other systems have them: without Python, with noexec, and behind a proxy."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from tests.lab.conftest import NAME
from tests.lab.new_hosts import _empty, plant  # noqa: F401 - a fixture

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


def test_noexec_is_refused_with_a_command_that_corrects_it(cluster: Cluster) -> None:
    plant(cluster, "n1", "mount --rbind /var/lib /var/lib", "mount -o remount,bind,noexec /var/lib")
    plant(cluster, "n1", "! mountpoint -q /var/lib/containerd || mount -o remount,bind,noexec /var/lib/containerd")
    code, result = cluster.add("n1")
    assert code == 4, result
    plant(cluster, "n1", *re.findall(r"is mounted noexec.* run: (.*)", result["error"]["message"]))
    assert cluster.scaler("add-node", "n1", "--plan", "--cluster", NAME).status == 0


def test_a_container_without_its_variables_is_refused(cluster: Cluster) -> None:
    cluster.variables.write_text(re.sub(r"(?m)^containerd_restrict_oom.*\n", "", cluster.variables.read_text()))
    done = cluster.scaler("add-node", "n1", "--plan", "--cluster", NAME)
    assert "containerd_restrict_oom_score_adj: true" in " ".join((done.out + done.err).split())


def test_a_node_gets_its_proxy_and_is_not_removed_without_python(cluster: Cluster) -> None:
    with cluster.variables.open("a") as file:
        file.write('containerd_proxy: "http://ops:s3cret%@x@127.0.0.1:3128"\n')
        # The list replaces the default, which keeps the kubelet from EC2's metadata service.
        file.write('kubelet_environment: ["A=a b %H", AWS_EC2_METADATA_DISABLED=true]\n')
        file.write("registry_mirrors: {docker.io: ['http://127.0.0.1:5000']}\n")
    code, result = cluster.add("n1")
    assert (code, "s3cret" in str(result)) == (0, False), result
    host = cluster.hosts["n1"]

    def environment(unit: str) -> list[str]:
        return host.exec(["sh", "-c", f"cat /proc/$(systemctl show -P MainPID {unit})/environ"]).out.split("\0")

    assert "HTTPS_PROXY=http://ops:s3cret%25%40x@127.0.0.1:3128" in environment("containerd")
    assert "A=a b %H" in environment("kubelet")
    assert host.exec(["stat", "-c", "%a", "/etc/containerd/proxy.env"]).out.strip() == "600"
    plant(cluster, "n1", "mv /usr/bin/python3 /usr/bin/python3.away")
    code, result = cluster.change("remove-node", "n1")
    assert (code, "apt-get install --yes python3" in str(result["error"])) == (4, True), result
    plant(cluster, "n1", "mv /usr/bin/python3.away /usr/bin/python3")
    assert cluster.change("remove-node", "n1")[0] == 0
    plant(cluster, "n1", "test ! -e /etc/containerd/proxy.env")
