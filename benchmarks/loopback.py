"""A master without a lab: a real etcd, API server and sshd, on the loopback interface of a new network namespace."""

from __future__ import annotations

import ctypes
import os
import shutil
import sys
import tempfile
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import yaml

from benchmarks import filler_script
from benchmarks.samples import ROOT, WORK
from scaler.clients.local.files import sha256
from scaler.clients.local.process import run
from scaler.clients.local.store import cache_dir
from scaler.model.inventory import EtcdClient
from scaler.pki import certificates
from tests.components import chosen_versions
from tests.servers import kubernetes
from tests.servers.kubernetes import _process
from tests.servers.openssh import openssh, with_home

if TYPE_CHECKING:
    from collections.abc import Iterator
    from contextlib import AbstractContextManager

    from scaler.model.inventory import Host

# An inventory accepts no address of 127.0.0.0/8.
ADDRESS = "192.0.2.11"
_SET_CHILD_SUBREAPER = 36
_URL = "https://127.0.0.1:2379"


class LoopbackMaster(NamedTuple):
    """``directory`` has all files; ``kubectl`` is the command line that reaches the API server."""

    directory: Path
    host: Host
    etcd_programs: Path
    client: EtcdClient
    kubectl: list[str]
    api_server_pid: int

    @property
    def inventory(self) -> Path:
        """Return the directory of the inventory."""
        return self.directory / "inventory"

    @property
    def etcdctl(self) -> list[str]:
        """Return the command line that reaches etcd."""
        return [str(self.etcd_programs / "etcdctl"), f"--endpoints={_URL}", *self.client.tls_flags]

    def ssh(self, line: str) -> list[str]:
        """Return OpenSSH's command that runs ``line``, with its quickest cipher."""
        login = self.host.connection
        options = ["-F", "/dev/null", "-o", f"UserKnownHostsFile={self.directory}/known_hosts"]
        options += ["-c", "aes128-gcm@openssh.com", "-i", str(login.key), "-p", str(login.port)]
        return ["ssh", *options, f"root@{ADDRESS}", line]

    def processor_seconds(self) -> float:
        """Return the processor time so far of this process and of all that it has started, except the API server."""
        ticks = 0
        for children in Path("/proc/self/task").glob("*/children"):
            for pid in set(map(int, children.read_text().split())) - {self.api_server_pid}:
                # Its own user and system time, and those of its children that have ended.
                ticks += sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]))
        return sum(os.times()[:4]) + ticks / os.sysconf("SC_CLK_TCK")

    def fill(self, megabytes: int) -> None:
        """Write random values into etcd."""
        files = [self.client.ca, self.client.certificate, self.client.key]
        run([sys.executable, filler_script.__file__, str(megabytes), *files], timeout=1800)


@contextmanager
def running() -> Iterator[LoopbackMaster]:
    """Start the servers; all their files are deleted afterwards."""
    # The process in which scaler loads Ansible outlives it, and must count for the processor time.
    ctypes.CDLL(None).prctl(_SET_CHILD_SUBREAPER, 1)
    WORK.mkdir(parents=True, exist_ok=True)
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=WORK)))
        # These two may download programs.
        programs = kubernetes.programs_of("etcd")
        with_home(directory)
        stack.enter_context(_own_network())
        client = _issue_certificates(directory)
        stack.enter_context(_etcd(programs, directory, client))
        tls = (f"--etcd-cafile={client.ca}", f"--etcd-certfile={client.certificate}", f"--etcd-keyfile={client.key}")
        api = stack.enter_context(kubernetes.api_server(directory, _URL, *tls))
        sshd = stack.enter_context(openssh(directory, "m1", address=ADDRESS))
        kubectl = [str(api.kubectl), f"--kubeconfig={api.kubeconfig}"]
        master = LoopbackMaster(directory, sshd.host(), programs, client, kubectl, api.pid)
        _write_inventory(master, api)
        yield master


@contextmanager
def _own_network() -> Iterator[None]:
    """Move this thread, and all that it starts, into a network namespace that has only the master's addresses."""
    with Path("/proc/thread-self/ns/net").open("rb") as previous:
        os.unshare(os.CLONE_NEWNET)
        try:
            run(["ip", "link", "set", "lo", "up"])
            run(["ip", "address", "add", f"{ADDRESS}/32", "dev", "lo"])
            yield
        finally:
            os.setns(previous, os.CLONE_NEWNET)


def _issue_certificates(directory: Path) -> EtcdClient:
    now = datetime.now(UTC)
    ca = certificates.new_ca("etcd-ca", now)
    subject = certificates.CertificateSubject("m1", addresses=("127.0.0.1",))
    server = certificates.issue(ca, subject, [certificates.SERVER, certificates.CLIENT], now)
    (directory / "ca.crt").write_bytes(ca.certificate)
    (directory / "etcd.crt").write_bytes(server.certificate)
    (directory / "etcd.key").write_bytes(server.key)
    files = {"ca": f"{directory}/ca.crt", "certificate": f"{directory}/etcd.crt", "key": f"{directory}/etcd.key"}
    return EtcdClient.model_validate(files)


def _etcd(programs: Path, directory: Path, client: EtcdClient) -> AbstractContextManager[object]:
    argv = [
        *(str(programs / "etcd"), f"--data-dir={directory}/etcd", f"--quota-backend-bytes={8 << 30}"),
        *(f"--listen-client-urls={_URL}", f"--advertise-client-urls={_URL}"),
        *(f"--trusted-ca-file={client.ca}", f"--cert-file={client.certificate}", f"--key-file={client.key}"),
    ]
    return _process(argv, directory / "etcd.log")


def _write_inventory(master: LoopbackMaster, api: kubernetes.ApiServer) -> None:
    login, versions = master.host.connection, chosen_versions()
    m1 = {"ansible_host": ADDRESS, "ansible_port": login.port, "ansible_ssh_private_key_file": str(login.key)}
    groups = {"masters": {"hosts": {"m1": m1}}, "etcd": {"hosts": {"m1": None}}}
    variables = {
        "cluster_name": "example",
        "kubernetes_version": versions["kubernetes"],
        "etcd_version": versions["etcd"],
        "api_endpoint": f"{ADDRESS}:6443",
        "pod_cidr": "10.244.0.0/16",
        "service_cidr": "10.9.0.0/24",
        "cluster_dns": "10.9.0.10",
        "admin_kubeconfig": str(api.kubeconfig),
        "known_hosts": str(master.directory / "known_hosts"),
        "bin_dir": str(master.etcd_programs),
        "etcd_client": master.client.model_dump(exclude_defaults=True),
    }
    (master.inventory / "group_vars").mkdir(parents=True)
    (master.inventory / "hosts.yml").write_text(yaml.safe_dump({"all": {"children": groups}}))
    (master.inventory / "group_vars" / "all.yml").write_text(yaml.safe_dump(variables))
    in_store = api.kubectl.relative_to(cache_dir() / "store")
    (master.inventory / "binaries.sha256").write_text(f"{sha256(api.kubectl)}  {in_store}\n")
    shutil.copy(ROOT / "inventories" / "example" / "jobs.yaml", master.inventory)
