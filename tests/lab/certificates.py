"""Read the certificates of a lab's hosts, and verify their renewal."""

from __future__ import annotations

import base64
import json
import os
import re
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.pki import bundles
from scaler.pki.certificates import Pair, is_ca
from tests.certificates import with_end
from tests.lab.conftest import SCALER

if TYPE_CHECKING:
    from cryptography import x509

    from scaler.lab.layout import Lab
    from scaler.lab.machine import LabMachine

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
