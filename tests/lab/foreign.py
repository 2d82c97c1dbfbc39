"""Clusters that are set up as other installers do it, and adopted as prod."""

from __future__ import annotations

import json
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.access.kubectl import binary_of
from scaler.clients.local.process import Completed, run
from scaler.lab import images, lab
from scaler.lab.layout import Lab
from scaler.lab.network import SERVICE_NETWORK
from scaler.session.session import read_cluster
from tests.components import with_versions
from tests.interface.shape import assert_keeps
from tests.lab.conftest import SCALER, keep_labs

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.lab.layouts import LabLayout
    from scaler.lab.machine import LabMachine

NAME = f"{os.environ.get('SCALER_TEST_LAB', '')}adopt"
# The text of each file, or the checksum of a large one, without what running programs write by themselves.
FILES = r"""
import json, os, re, sys, zlib
found = {}
state = re.compile(r"/(pods|logs|plugins|plugins_registry|device-plugins|checkpoints|image_manager)(/|$)|_state$")
for top in ("/etc", "/usr/local", "/usr/lib/systemd/system", "/opt", "/var/lib/kubelet", "/var/lib/kube-proxy",
            "/var/lib/kubernetes"):
    for place, directories, files in os.walk(top):
        directories[:] = [each for each in directories if not state.search("/" + each)]
        for path in (os.path.join(place, name) for name in files):
            if os.path.islink(path):
                found[path] = os.readlink(path)
            elif os.path.isfile(path) and not state.search(path):
                data = open(path, "rb").read()
                found[path] = data.decode("latin-1") if len(data) < 20000 else str(zlib.crc32(data))
json.dump(found, sys.stdout)
"""
Files = dict[str, dict[str, str]]


class Foreign(NamedTuple):
    """A cluster that scaler did not build, and the directory in which its user works."""

    layout: LabLayout
    hosts: dict[str, LabMachine]
    home: Path
    # A command that scaler is started through, for example in another network namespace.
    wrapper: tuple[str, ...] = ()

    @property
    def environment(self) -> dict[str, str]:
        return {"SCALER_INVENTORIES": str(self.home), "SCALER_STATE_DIR": str(self.home / "state")}

    @property
    def slowness(self) -> int:
        return 4 if any(host.spec.vm for host in self.hosts.values()) else 1

    def scaler(self, *argv: str) -> Completed:
        """Run scaler as its user does."""
        command = [*self.wrapper, "nice", SCALER, *argv]
        return run(command, check=False, timeout=900 * self.slowness, env=self.environment)

    def json(self, *argv: str) -> tuple[int, dict[str, Any]]:
        """Run scaler; return its exit code and its envelope."""
        done = self.scaler(*argv, "--output", "json")
        assert done.out, done.err
        return done.status, json.loads(done.out)

    def does(self, *argv: str, code: int = 0) -> Any:
        """Run a command on prod that must end with ``code``; return its data."""
        status, result = self.json(*argv, "--cluster", "prod")
        assert status == code, (status, result.get("error"), (result["data"] or {}).get("problems"))
        return result["data"]

    def kubectl(self, *argv: str) -> str:
        done = self.scaler("kubectl", "--cluster", "prod", "--", *argv)
        assert done.status == 0, done.err
        return done.out

    @property
    def kubectl_command(self) -> tuple[str, str]:
        inventory = self.home / "prod"
        return str(binary_of(read_cluster(str(inventory)))), f"--kubeconfig={inventory}/admin.kubeconfig"

    def start_pod_and_resolve(self, node: str) -> list[str]:
        """Start a pod with the name of its node, and resolve a Service's name in it; return the pod's addresses."""
        spec = json.dumps({"spec": {"nodeName": node, "terminationGracePeriodSeconds": 0}})
        self.kubectl("run", node, f"--image={images.BUSYBOX_TAG}", f"--overrides={spec}", "--", "sleep", "3600")
        self.kubectl("wait", "--for=condition=Ready", f"pod/{node}", f"--timeout={180 * self.slowness}s")
        answer = self.kubectl("exec", node, "--", "nslookup", "-type=a", "kubernetes.default.svc.cluster.local")
        assert str(SERVICE_NETWORK[1]) in answer.split()
        return self.kubectl("get", "pod", node, "--output=jsonpath={.status.podIPs[*].ip}").split()

    def shell(self, host: str, line: str) -> str:
        return self.hosts[host].exec(["sh", "-ec", line]).out

    def adopt(self, name: str, *options: str, through: str = "m1") -> tuple[int, dict[str, Any]]:
        """Adopt the cluster under ``name``."""
        login = ("--key", str(Lab(NAME).client_key), "--known-hosts", str(Lab(NAME).known_hosts))
        return self.json("adopt", str(self.hosts[through].address), "--name", name, *login, *options)

    def files(self) -> Files:
        """Return the files of each running host."""
        running = {name: host for name, host in self.hosts.items() if host.running}
        with ThreadPoolExecutor() as pool:
            found = pool.map(lambda host: json.loads(host.exec(["python3", "-c", FILES]).out), running.values())
            return dict(zip(running, found, strict=True))

    def spread_dns(self) -> None:
        """Follow the advice of status if both DNS pods have started on the node that was Ready first."""
        rollout = ("--namespace=kube-system", "rollout", "status", "deployment/coredns")
        self.kubectl(*rollout)
        if problem := self.json("status", "--cluster", "prod")[1]["data"].get("dns_on_one_node"):
            self.kubectl(*problem["next"].partition(" -- ")[2].split())
            self.kubectl(*rollout)

    def move_registry(self, name: str) -> None:
        """Serve the images from another host than m1, as a site's registry does not fail with a master."""
        for path in ("/etc/registry.conf", "/etc/systemd/system/registry.service"):
            self.hosts[name].exec(["tee", path], stdin=self.shell("m1", f"cat {path}"))
        self.shell(name, "systemctl enable --now registry")
        for each in self.hosts:
            self.shell(each, f"sed -i 's/.* scaler.local$/{self.hosts[name].address} scaler.local/' /etc/hosts")

    def put_on_standby(self, *names: str) -> None:
        path = self.home / "prod" / "hosts.yml"
        hosts = "".join(f"\n        {name}:\n          ansible_host: {self.hosts[name].address}" for name in names)
        path.write_text(path.read_text().replace("standby:\n      hosts: {}", f"standby:\n      hosts:{hosts}"))
        path.with_name("known_hosts").write_bytes(Lab(NAME).known_hosts.read_bytes())

    def copy_kubeasz_inventory(self) -> Path:
        """Copy kubeasz's own inventory from m1 to the machine that runs scaler; return the copy."""
        path = self.home / "kubeasz-hosts"
        path.write_text(self.shell("m1", "cat /etc/kubeasz/clusters/lab/hosts"))
        return path

    def share_the_vip_with(self, *names: str) -> None:
        """Give hosts on standby the nginx and Keepalived of m1, as the manual says."""
        for rank, name in enumerate(names, 1):
            for file in ("/etc/nginx/nginx.conf", "/etc/nginx/k8s.conf", "/etc/keepalived/keepalived.conf"):
                text = self.shell("m1", f"cat {file}").replace("priority 100", f"priority {100 - 10 * rank}")
                self.hosts[name].exec(["tee", file], stdin=text)
            self.shell(name, "systemctl enable --now nginx keepalived")
        path, group = self.home / "prod" / "hosts.yml", "loadbalancers:\n      hosts:"
        path.write_text(path.read_text().replace(group, group + "".join(f"\n        {name}:" for name in names)))


def changed(before: dict[str, str], after: dict[str, str]) -> dict[str, set[str]]:
    """Return the lines that only one side has, for each file that differs."""
    return {
        path: set(before.get(path, "").splitlines()) ^ set(after.get(path, "").splitlines())
        for path in before.keys() | after.keys()
        if before.get(path) != after.get(path)
    }


@contextmanager
def started(layout: LabLayout, home: Path, first: list[str], then: list[str]) -> Iterator[Foreign]:
    """Start a cluster with the options ``first`` of lab up, and add empty hosts by those in ``then``."""
    changed_options = {each.partition("=")[0] for each in then if "=" in each}
    kept = [each for each in first if each.partition("=")[0] not in changed_options]
    lab.down(NAME)
    try:
        for shape in (first, [*kept, *then]):
            run([SCALER, "lab", "up", "--name", NAME, "--layout", layout.value, *with_versions(shape)], timeout=3600)
        yield Foreign(layout, {host.name: host for host in lab.find_hosts(NAME)}, home)
    finally:
        if not keep_labs():
            lab.down(NAME)


@contextmanager
def adopted(layout: LabLayout, home: Path, first: list[str], then: list[str]) -> Iterator[Foreign]:
    """Start a cluster as ``started`` does, and adopt it."""
    with started(layout, home, first, then) as found:
        before = found.files()
        balancers = [f"--loadbalancer={host.address}" for name, host in found.hosts.items() if name.startswith("lb")]
        code, result = found.adopt("prod", *balancers)
        assert code == 0, result
        if layout.value == "kubeasz":
            assert_keeps("adopt", result)
        assert found.files() == before
        found.spread_dns()
        yield found
