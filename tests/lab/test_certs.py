"""Certificates are renewed on real hosts: on scaler's own cluster, on one of the release 6564a39, and on adopted ones.

Each cluster has two masters, and is built once; its tests run in the order of this file.
"""

from __future__ import annotations

import base64
import json
import os
import re
import signal
import ssl
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler.gateways.local.process import run
from scaler.lab import lab
from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout
from scaler.lab.tools import wait_until
from scaler.pki import bundles
from scaler.pki.certificates import Pair, is_ca
from tests.certificates import with_end
from tests.lab import foreign
from tests.lab.conftest import SCALER, create_hosts, keep_labs
from tests.lab.writing import FULL, writing

if TYPE_CHECKING:
    from collections.abc import Iterator

    from cryptography import x509

    from scaler.lab.machine import LabMachine

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone]

NAME = os.environ.get("SCALER_TEST_LAB", "") + "renewal"
RELEASE = "6564a39"
UNITS = "etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy pod-routes"
PEM = re.compile(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?")
DATA = re.compile(r"((?:certificate|authority)-data: )(\S+)")
# All files with certificates, by a search of its own. The kubelet's dated files are found through its links.
FIND = r"""
import glob, json, os, re, sys
found = {}
for top in ("/etc/kubernetes/**/*", "/etc/etcd/**/*", "/var/lib/kube*/*", "/var/lib/kubelet/pki/*",
            "/etc/kubeasz/**/*", "/root/.kube/config", "/root/admin.kubeconfig"):
    for path in filter(os.path.isfile, glob.glob(top, recursive=True)):
        text = open(path, errors="replace").read()
        if re.search("BEGIN CERTIFICATE|authority-data", text) and not re.search(r"-20\d\d-|kubelet.crt", path):
            found[path] = text
json.dump(found, sys.stdout)
"""
# As if scaler had written these files a year ago.
WRITE = r"""
import base64, glob, hashlib, json, os, sys
path = "/var/lib/scaler/written"
written = json.load(open(path)) if os.path.exists(path) else {}
for name, text in json.load(sys.stdin).items():
    before, old = os.stat(name), hashlib.sha256(open(name, "rb").read()).hexdigest()
    open(name, "w").write(text)
    os.utime(name, ns=(before.st_atime_ns, before.st_mtime_ns))
    entry = written.get("files", {}).get(name, {})
    if entry.get("sha256") == old:
        entry["sha256"] = hashlib.sha256(text.encode()).hexdigest()
if written:
    json.dump(written, open(path, "w"))
for receipt in glob.glob("/var/lib/scaler/*.json"):
    os.utime(receipt)
"""


class Site(NamedTuple):
    """A cluster with its lab, and how its user runs scaler."""

    kind: str
    lab: Lab
    hosts: dict[str, LabMachine]
    inventory: Path
    environment: dict[str, str]

    @property
    def spare(self) -> str:
        """The worker that has not joined."""
        return max(name for name in self.hosts if name.startswith("n"))

    @property
    def members(self) -> list[str]:
        return ["m1", "m2", *(name for name in self.hosts if name.startswith("n") and name != self.spare)]

    def start(self, *argv: str, output: str = "json") -> subprocess.Popen[str]:
        words = [SCALER, *argv, "--cluster", str(self.inventory), "--output", output]
        return subprocess.Popen(words, stdout=subprocess.PIPE, text=True, env={**os.environ, **self.environment})

    def does(self, *argv: str, code: int = 0) -> Any:
        result = json.loads(self.start(*argv).communicate()[0])
        assert result["exit_code"] == code, (result.get("error"), result["data"].get("problems"))
        return result["data"]

    def files(self) -> dict[str, dict[str, str]]:
        """Return the files with certificates by host, and under "" those of this machine."""
        own = [self.inventory / "admin.kubeconfig", *self.inventory.glob("pki/*.crt")]
        own += self.inventory.glob("layout/worker/files/**/ca.pem")
        with ThreadPoolExecutor() as pool:
            found = pool.map(lambda name: json.loads(self.hosts[name].exec(["python3", "-c", FIND]).out), self.members)
            return {"": {str(path): path.read_text() for path in own}, **dict(zip(self.members, found, strict=True))}

    def certificates(self) -> dict[tuple[str, str, bool], x509.Certificate]:
        """Return the certificates by host, path and whether it is a CA's."""
        return {
            (host, path, is_ca(each)): each
            for host, files in self.files().items()
            for path, text in files.items()
            for each in bundles.certificates(text + "".join(decoded(data) for _, data in DATA.findall(text)))
        }

    def cas(self) -> list[Pair]:
        if keys := list(self.inventory.glob("pki/*ca.key")):
            return [Pair(key.with_suffix(".crt").read_bytes(), key.read_bytes()) for key in keys]
        place = "/etc/kubernetes/ssl" if self.kind == "kubeasz" else "/var/lib/kubernetes"
        return [Pair(*(self.hosts["m1"].exec(["cat", f"{place}/ca{end}.pem"]).out.encode() for end in ("", "-key")))]

    def end_in(self, days: int, *, cas: bool = False) -> None:
        """Let all leaves end in ``days``, and with ``cas`` the CAs too."""
        pairs, ends, known = self.cas(), datetime.now(UTC) + timedelta(days=days), dict[str, str]()

        def plain(text: str) -> str:
            return PEM.sub(lambda found: known.setdefault(found[0], aged(found[0])), text)

        def aged(pem: str) -> str:
            return pem if is_ca(bundles.certificates(pem)[0]) and not cas else with_end(pem, pairs, ends)

        def changed(text: str) -> str:
            return DATA.sub(lambda at: at[1] + base64.b64encode(plain(decoded(at[2])).encode()).decode(), plain(text))

        for host, files in self.files().items():
            new = {path: changed(text) for path, text in files.items()}
            for path, text in new.items() if not host else ():
                Path(path).write_text(text)
            if host:
                self.hosts[host].exec(["python3", "-c", WRITE], stdin=json.dumps(new))

    def handshakes(self) -> dict[tuple[str, int], x509.Certificate]:
        ports = [(name, port) for name in ("m1", "m2") for port in (2379, 2380, 6443)] + [("n1", 10250)]
        return {
            (name, port): bundles.certificates(ssl.get_server_certificate((str(self.hosts[name].address), port)))[0]
            for name, port in ports
        }


def decoded(data: str) -> str:
    return base64.b64decode(data).decode()


@pytest.fixture(scope="module", params=["own", RELEASE, "kubeasz", "hard-way"])
def site(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    home, kind = tmp_path_factory.mktemp("home"), request.param
    if kind in {"kubeasz", "hard-way"}:
        # The masters of hard-way are no nodes. A new worker copies the routes between nodes, so there have to be two.
        workers, front = ("3", ["--loadbalancer", "haproxy"]) if kind == "hard-way" else ("2", [])
        shape = ["--masters", "2", "--workers", workers, *front]
        with foreign.adopted(LabLayout(kind), home, shape, ["--masters", "3"]) as found:
            found.put_on_standby("m3", f"n{workers}")
            yield Site(kind, Lab(foreign.NAME), found.hosts, home / "prod", found.environment)
        return
    if not keep_labs():
        lab.down(NAME)
    try:
        cluster = create_hosts(NAME, home, "--masters", "3", "--workers", "2")
        program, environment = [SCALER], cluster.environment
        if kind == RELEASE:
            run(["git", "-C", str(Path(__file__).parents[2]), "archive", "--output", f"{home}/old.tar", RELEASE])
            run(["tar", "-xf", f"{home}/old.tar", "-C", str(home)])
            program = [sys.executable, "-P", "-c", "from scaler.cli.main import main; main()"]
            environment = {**environment, "PYTHONPATH": str(home)}
        built = (cluster.where.inventory / "admin.kubeconfig").exists()
        for argv in [] if built else (["init"], ["add-master", "m2", "--allow-even"], ["add-node", "n1"]):
            run([*program, *argv, "--cluster", NAME, "--yes"], timeout=900, env=environment)
        yield Site(kind, cluster.where, cluster.hosts, cluster.where.inventory, cluster.environment)
    finally:
        if not keep_labs():
            lab.down(NAME)


def must_be_renewed(site: Site, before: dict[tuple[str, str, bool], x509.Certificate]) -> None:
    """Each leaf is new and otherwise the same, handshakes show the new ones, and the cluster is healthy."""
    after, soon = site.certificates(), datetime.now(UTC) + timedelta(days=360)
    assert after.keys() == before.keys()
    assert [place for place, each in after.items() if each.not_valid_after_utc < soon] == []
    for place, old in before.items():
        new = after[place]
        assert (new.subject, new.public_key(), [*new.extensions]) == (old.subject, old.public_key(), [*old.extensions])
    serials = {each.serial_number for each in after.values()} - {each.serial_number for each in before.values()}
    assert [port for port, each in site.handshakes().items() if each.serial_number not in serials] == []
    assert site.does("runs", "list", "--unfinished")["runs"] == []
    assert site.does("certs", "renew", "--yes")["run"] is None
    site.does("status", "--wait", "2m")


def test_certificates_that_end_in_a_week_are_renewed_and_no_write_is_lost(site: Site) -> None:
    site.end_in(7)
    before, listed = site.certificates(), site.does("certs", "list")["certificates"]
    assert {each["host"] for each in listed if each["kind"] == "loopback"} == {"m1", "m2"}
    assert {f"{each.serial_number:X}" for each in before.values()} <= {each["serial"] for each in listed}
    # The load balancers of kubeasz are on its nodes.
    local = {"on": site.hosts["n1"], "endpoint": "127.0.0.1:6443"} if site.kind == "kubeasz" else dict[str, Any]()
    with writing(site.lab, "renewal", pace=FULL, inventory=site.inventory, **local) as written:
        assert site.does("certs", "renew", "--yes")["warnings"] == []
    assert (written.figures["lost"], written.figures["failures"]) == ([], []), written.figures
    assert written.figures["written"] > written.figures["seconds"]
    must_be_renewed(site, before)


def test_one_command_recovers_the_cluster_when_all_have_expired_and_all_connections_are_cut(site: Site) -> None:
    site.end_in(-1)
    before = site.certificates()
    for name in site.members:
        cut = f"for unit in {UNITS}; do systemctl kill -s KILL $unit; systemctl try-restart --no-block $unit; done; :"
        site.hosts[name].exec(["sh", "-c", cut])
    site.does("certs", "list", code=4)
    data = site.does("certs", "renew", "--yes")
    assert (data["plan"]["without_api"], data["warnings"]) == (True, [])
    must_be_renewed(site, before)
    site.does("verify", "n1", "--checks", "join")


def test_killed_at_each_event_the_renewal_is_resumed_to_the_same_end(site: Site) -> None:
    """Each resumed run is killed at the first event that no run before it has had.

    On kubeasz, whose masters are disabled in files, only the event at which the first one is disabled counts.
    """
    if site.kind not in {"own", "kubeasz"}:
        pytest.skip("one cluster for each way to disable a master")
    site.end_in(7)
    before, seen, argv = site.certificates(), set[str](), ["certs", "renew"]
    while True:
        with site.start(*argv, "--yes", output="jsonl") as process:
            assert process.stdout
            for event in map(json.loads, process.stdout):
                assert event.get("ok", True), event
                host = event.get("hosts") if event.get("step") == "control_plane_certs_renewed" else ""
                key = str([host, *(event.get(name) for name in ("kind", "step", "message"))])
                counts = site.kind == "own" or ("kube-apiserver" in key and not seen)
                if event.get("step") and key not in seen and counts:
                    seen.add(key)
                    process.send_signal(signal.SIGKILL)
                    break
        if not site.does("runs", "list", "--unfinished")["runs"]:
            break
        argv = ["runs", "resume"]
    assert len(seen) > (20 if site.kind == "own" else 0)
    must_be_renewed(site, before)


def test_a_ca_is_signed_again_and_hosts_join_and_leave_afterwards(site: Site) -> None:
    site.end_in(20, cas=True)
    before = site.certificates()
    assert site.does("certs", "renew", "--plan")["plan"]["renewal"]["due"] == []
    site.does("certs", "renew", "--ca", "--yes")
    must_be_renewed(site, before)
    ca = site.files()[""][str(site.inventory / "admin.kubeconfig")]
    published = ["kubectl", "--cluster", str(site.inventory), "--", "get", "cm", "kube-root-ca.crt", "-o", "yaml"]
    line = decoded(DATA.findall(ca)[0][1]).splitlines()[-2]
    wait_until(lambda: line in run([SCALER, *published], env=site.environment).out, "pods get the new CA", timeout=60)
    warnings = [site.does(*argv, "--yes")["warnings"] for argv in (("add-master", "m3"), ("add-node", site.spare))]
    warnings.append(site.does("remove-node", "n1", "--yes", "--delete-emptydir-data")["warnings"])
    assert [each for some in warnings for each in some if "changed" in each] == []
