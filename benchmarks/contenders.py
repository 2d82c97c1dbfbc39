"""What is compared, each as a function of the hosts: raw ssh as the floor, the plain playbook, and scaler itself."""

from __future__ import annotations

import json
import os
import secrets
import string
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from ruamel.yaml import YAML

from benchmarks import journals
from benchmarks.bed import ssh
from benchmarks.samples import Sample
from scaler import assets
from scaler.clients.local.process import run
from scaler.errors import LabError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from benchmarks.bed import Bed
    from scaler.lab.machine import LabMachine

_PLAIN = Path(__file__).with_name("plain")
_TARGET = "/var/lib/floor"
_LETTERS = string.ascii_lowercase + string.digits


class Assets(NamedTuple):
    """What a cluster that stands has at hand: a worker's files in one archive, and kube-proxy's kubeconfig."""

    bundle: Path
    proxy: Path


def collect(bed: Bed, directory: Path) -> Assets:
    """Add a worker once, which also fills scaler's cache, and take from it the files that a worker gets."""
    host = bed.workers[0]
    bed.standby()
    with_scaler(bed, [host])
    line = "import json; print('\\n'.join(json.load(open('/var/lib/scaler/worker.json'))['files']))"
    names = host.exec(["python3", "-c", line]).out.split()
    there = [name for name in names if host.exec(["test", "-e", name], check=False).status == 0]
    bundle, proxy = directory / "bundle.tar.gz", directory / "kube-proxy.kubeconfig"
    for target, argv in (
        (bundle, ["tar", "czf", "-", "-C", "/", *(name.removeprefix("/") for name in there)]),
        (proxy, ["cat", "/etc/kubernetes/kube-proxy.kubeconfig"]),
    ):
        with target.open("wb") as file:
            subprocess.run([*ssh(bed.lab, host), *argv], stdout=file, check=True)
    return Assets(bundle, proxy)


def floor(bed: Bed, hosts: Sequence[LabMachine], bundle: Path) -> Sample:
    """Unpack the worker's files by one ssh a host, all at once."""
    for host in hosts:
        host.exec(["mkdir", "-p", _TARGET])
    load, began = os.getloadavg()[0], time.monotonic()
    running = []
    for host in hosts:
        with bundle.open("rb") as file:
            running.append(subprocess.Popen([*ssh(bed.lab, host), "tar", "xzf", "-", "-C", _TARGET], stdin=file))
    statuses = [process.wait() for process in running]
    if any(statuses):
        raise LabError("ssh and tar did not succeed")
    seconds = time.monotonic() - began
    for host in hosts:
        host.exec(["rm", "-rf", _TARGET])
    return Sample(seconds=seconds, load=load, figures={"bytes": bundle.stat().st_size * len(hosts)})


def with_scaler(bed: Bed, hosts: Sequence[LabMachine]) -> Sample:
    """Add ``hosts`` by scaler; its join is from the last kubelet's start to the end of the smoke tests."""
    bed.use(hosts)
    sample, data, events = bed.scaler.change("add-node", *(host.name for host in hosts))
    join = journals.done_at(events, "join_verified") - max(map(_first_start, hosts)) if data["run"] else 0.0
    sample.figures |= {"before_join": sample.seconds - join, "bytes": data["measures"].get("payload_bytes", 0)}
    if data["run"]:
        sample.figures |= {"join": join, "import": min(map(_import_seconds, hosts))}
    return sample


def _import_seconds(host: LabMachine) -> float:
    """Return how long containerd took to import the images of ``host``."""
    return _moment(host, "scaler-images", "ActiveEnter") - _moment(host, "scaler-images", "InactiveExit")


def _first_start(host: LabMachine) -> float:
    """Return when the kubelet of ``host`` first started, by the clock that this machine and its hosts share."""
    argv = ["journalctl", "-u", "kubelet.service", "_PID=1", "-o", "json", "--output-fields=MESSAGE", "--no-pager"]
    lines = [json.loads(line) for line in host.exec(argv).out.splitlines()]
    return next(int(t["__REALTIME_TIMESTAMP"]) for t in lines if t["MESSAGE"].startswith("Started ")) / 1e6


def plain(bed: Bed, hosts: Sequence[LabMachine], proxy: Path) -> Sample:
    """Add ``hosts`` by the plain playbook; its join is what comes after the last kubelet's start."""
    bed.use(hosts)
    with tempfile.TemporaryDirectory(prefix="scaler-bench-") as name:
        work = Path(name)
        inventory = work / "inventory.yml"
        with inventory.open("w", encoding="utf-8") as file:
            YAML().dump(_inventory(bed, hosts, work, proxy), file)
        env = {
            "ANSIBLE_CONFIG": str(_PLAIN / "ansible.cfg"),
            "ANSIBLE_SSH_ARGS": f"-o UserKnownHostsFile={bed.lab.known_hosts} -o StrictHostKeyChecking=yes "
            "-o ControlMaster=auto -o ControlPersist=60s",
            "ANSIBLE_SSH_CONTROL_PATH_DIR": str(work / "cp"),
            "ANSIBLE_NOCOLOR": "1",
        }
        argv = [str(Path(sys.executable).with_name("ansible-playbook")), "-i", str(inventory), "add_node.yml"]
        load, began = os.getloadavg()[0], time.monotonic()
        done = run(argv, timeout=1800, check=False, env=env, cwd=_PLAIN)
        seconds = time.monotonic() - began
    if done.status != 0:
        raise LabError(f"the plain playbook failed:\n{done.out[-4000:]}{done.err}")
    started = max(_moment(host, "kubelet", "ExecMainStart") for host in hosts)
    return Sample(seconds=seconds, load=load, figures={"before_join": started - began})


def _moment(host: LabMachine, service: str, event: str) -> float:
    """Return when ``event`` last happened to ``service``, by the clock that this machine and its hosts share."""
    argv = ["systemctl", "show", "--value", f"--property={event}TimestampMonotonic", f"{service}.service"]
    return int(host.exec(argv).out) / 1e6


def _inventory(bed: Bed, hosts: Sequence[LabMachine], work: Path, proxy: Path) -> dict[str, Any]:
    settings = bed.cluster.settings
    # A Go template's braces would be taken for Jinja's.
    pending = '{% raw %}{{range .items}}{{if not .status}}{{.metadata.name}}{{"\\n"}}{{end}}{{end}}{% endraw %}'
    variables = {
        **settings.model_dump(mode="json", include=_SETTINGS),
        **bed.cluster.masters[0].variables,
        "ansible_user": "root",
        "ansible_ssh_private_key_file": str(bed.lab.client_key),
        "pod_routes": str(assets.TEMPLATES / "routed" / "pod-routes.py"),
        "store": str(bed.store),
        "kubectl": str(bed.kubectl),
        "kube_proxy_kubeconfig": str(proxy),
        "work": str(work),
        "images_dir": "/var/lib/images",
        "token_id": _random(6),
        "token_secret": _random(16),
        "pending_requests": pending,
    }
    members = {host.name: {"ansible_host": str(host.address)} for host in hosts}
    local = {"localhost": {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}}
    return {"all": {"hosts": local, "children": {"kube_node": {"hosts": members, "vars": variables}}}}


_SETTINGS = {
    *("cluster_name", "kubernetes_version", "api_endpoint", "pod_cidr", "cluster_dns", "cgroup_driver", "pause_image"),
    *("images", "bin_dir", "pki_dir", "admin_kubeconfig", "containerd_version", "runc_version", "cni_plugins_version"),
}


def _random(length: int) -> str:
    return "".join(secrets.choice(_LETTERS) for _ in range(length))
