"""The floor of the part "masters": only the work of ssh, etcd and systemd, with files that are prepared already."""

from __future__ import annotations

import json
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

from benchmarks.bed import reinstall, ssh
from benchmarks.samples import Sample
from scaler.lab import lab
from scaler.lab.tools import wait_until
from tests.lab.masters import ETCDCTL

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from pathlib import Path

    from scaler.lab.layout import Lab

_NEW = ("m2", "m3")
_ETCD_SERVERS = "/etc/kubernetes/kube-apiserver.env"
_UNITS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy", "pod-routes")
# All that a master has more than an empty host, without etcd's data; /etc has its users.
_FILES = (
    *("etc", "usr/local/bin", "opt/cni", "var/lib/scaler", "var/lib/kube-proxy"),
    *("var/lib/kubelet/config.yaml", "var/lib/kubelet/kubeconfig", "var/lib/kubelet/pki"),
)


class RawMasters:
    """Removes m2 and m3 and adds them again, with the files that scaler gave them. Create it while m1 is alone."""

    def __init__(self, where: Lab, directory: Path) -> None:
        self._lab, self._directory = where, directory
        self._hosts = {host.name: host for host in lab.find_hosts(where.name)}
        self._one_member = self._hosts["m1"].exec(["cat", _ETCD_SERVERS]).out
        self._three_members = ""

    def collect(self) -> None:
        """Save the files of the cluster with three masters."""
        self._three_members = self._hosts["m1"].exec(["cat", _ETCD_SERVERS]).out
        for name in _NEW:
            with (self._directory / name).open("wb") as file:
                argv = [*ssh(self._lab, self._hosts[name]), "tar", "cf", "-", "-C", "/", *_FILES]
                subprocess.run(argv, stdout=file, check=True)

    def remove(self) -> Sample:
        """Restart the other API servers in turn, as for their new --etcd-servers; stop m3 and remove its member."""
        load, began = os.getloadavg()[0], time.monotonic()
        for name in ("m1", "m2"):
            self._restart_api_server(name)
        self._remove("m3")
        return Sample(seconds=time.monotonic() - began, load=load)

    def back_to_one(self) -> None:
        """Remove m2 too, and reinstall both hosts. Their Nodes and their backends in the load balancers stay."""
        self._remove("m2")
        self._hosts["m1"].exec(["tee", _ETCD_SERVERS], stdin=self._one_member)
        self._restart_api_server("m1")
        reinstall([self._hosts[name] for name in _NEW])

    def add(self) -> Sample:
        """Unpack the files, add each member as a learner, start the units, and restart the API server of m1."""
        load, began = os.getloadavg()[0], time.monotonic()
        _for_each(self._unpack, _NEW)
        promoted = [self._add_member(name) for name in _NEW]
        _for_each(self._start, _NEW)
        self._hosts["m1"].exec(["tee", _ETCD_SERVERS], stdin=self._three_members)
        self._restart_api_server("m1")
        return Sample(seconds=time.monotonic() - began, load=load, figures={"two_members": promoted[1] - promoted[0]})

    def _unpack(self, name: str) -> None:
        with (self._directory / name).open("rb") as file:
            argv = [*ssh(self._lab, self._hosts[name]), "tar", "xf", "-", "--numeric-owner", "-C", "/"]
            subprocess.run(argv, stdin=file, check=True)
        self._hosts[name].exec(["systemctl", "daemon-reload"])

    def _add_member(self, name: str) -> float:
        """Return when the member was promoted."""
        url = f"--peer-urls=https://{self._hosts[name].address}:2380"
        member = self._etcdctl("member", "add", name, "--learner", url)["member"]["ID"]
        self._hosts[name].exec(["systemctl", "start", "etcd"])
        self._etcdctl("member", "promote", f"{member:x}")
        return time.monotonic()

    def _start(self, name: str) -> None:
        self._hosts[name].exec(["systemctl", "restart", "systemd-sysctl"])
        self._hosts[name].exec(["systemctl", "start", "scaler-images", *_UNITS])
        self._wait_for_api_server(name)

    def _remove(self, name: str) -> None:
        members = {each["name"]: each["ID"] for each in self._etcdctl("member", "list")["members"]}
        self._hosts[name].exec(["systemctl", "stop", *_UNITS])
        self._etcdctl("member", "remove", f"{members[name]:x}")
        self._hosts[name].exec(["systemctl", "stop", "etcd"])

    def _restart_api_server(self, name: str) -> None:
        self._hosts[name].exec(["systemctl", "restart", "kube-apiserver"])
        self._wait_for_api_server(name)

    def _wait_for_api_server(self, name: str) -> None:
        host = self._hosts[name]
        argv = ["kubectl", "--kubeconfig=/etc/kubernetes/scheduler.conf", "get", "--raw", "/readyz"]
        wait_until(lambda: not host.exec(argv, check=False).status, f"the API server of {name} is ready", timeout=120)

    def _etcdctl(self, *argv: str) -> dict[str, Any]:
        """Repeat a request until etcd accepts it; for example, a learner has to catch up before its promotion."""
        answers = []

        def accepted() -> bool:
            answers.append(self._hosts["m1"].exec([*ETCDCTL, *argv, "-w", "json"], check=False))
            return not answers[-1].status

        wait_until(accepted, f"etcdctl {' '.join(argv)}", timeout=60)
        return dict(json.loads(answers[-1].out))


def _for_each(work: Callable[[str], None], names: Iterable[str]) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(work, names))
