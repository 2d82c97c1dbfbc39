"""What the site has outside the cluster: its servers on one host, and the names that its hosts resolve."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from tests.lab.site.api import files, names

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path

FRONT = "lb1"
# Where the hosts see the site's files.
SHARED = "/srv/shared/site"
CA_FILE = "/etc/kubernetes/site-ca.pem"
OIDC_FLAGS = {"oidc-issuer-url": names.ISSUER, "oidc-client-id": names.AUDIENCE, "oidc-ca-file": CA_FILE}


class SiteHosts:
    """``front`` is the host of the servers."""

    def __init__(self, hosts: Mapping[str, Any], front: str = FRONT) -> None:
        self.hosts = hosts
        self.front = front
        self.address = str(hosts[front].address)
        self.directory: Path = hosts[front].lab.root / "shared" / "site"

    def set_up(self) -> None:
        """Start the servers, and let each host resolve their names."""
        files.write(self.directory)
        known = (names.POLICY_NAME, names.MIRROR_NAME, f"*.{names.APPS_DOMAIN}")
        self._start(self.front, "name_server", self.address, *known)
        self._start(self.front, "server", SHARED, str(names.TLS_PORT), str(names.PLAIN_PORT))
        for name in self.hosts:
            self.let_resolve(name)

    def let_resolve(self, name: str) -> None:
        """Give a host the site's name server and lines of /etc/hosts."""
        self._set_name_server(name, self.address)
        self._add_lines(name)

    def variables(self) -> dict[str, Any]:
        """Return the inventory's variables with which a cluster uses the servers."""
        return {
            "coredns_forward": "/etc/resolv.conf",
            "kube_apiserver_extra_args": OIDC_FLAGS,
            "kube_apiserver_files": {CA_FILE: str(self.directory / "ca.pem")},
            "registry_mirrors": names.MIRRORS,
        }

    def trust_issuer(self, master: str) -> None:
        """Give the API server of another installer the issuer's flags, by hand."""
        flags = " ".join(f"--{name}={value}" for name, value in OIDC_FLAGS.items())
        script = f"""
        install -D -m 644 {SHARED}/ca.pem {CA_FILE}
        sed -i '/^ExecStart=/s|kube-apiserver|& {flags}|' /etc/systemd/system/kube-apiserver.service
        systemctl daemon-reload
        systemctl restart kube-apiserver
        """
        self._shell(master, script)

    def use_mirrors(self, node: str) -> None:
        """Give the containerd of another installer the mirrors, by hand."""
        for registry, mirrors in names.MIRRORS.items():
            text = "".join(f'[host."{mirror}"]\n' for mirror in mirrors)
            path = f"/etc/containerd/certs.d/{registry}/hosts.toml"
            self.hosts[node].exec(["install", "-D", "-m", "644", "/dev/stdin", path], stdin=text)

    def resolves(self, host: str, name: str) -> bool:
        return self.address in self.hosts[host].exec(["getent", "hosts", name], check=False).out.split()

    @contextmanager
    def without_lines(self, name: str) -> Iterator[None]:
        """Remove the site's lines from a host's /etc/hosts for the block."""
        self._shell(name, r"sed -i '/\.site\.test/d' /etc/hosts")
        try:
            yield
        finally:
            self._add_lines(name)

    @contextmanager
    def with_other_name_server(self, name: str, on: str) -> Iterator[None]:
        """Let a host use a name server on the host ``on`` that lacks the site's names."""
        address = str(self.hosts[on].address)
        self._start(on, "name_server", address)
        self._set_name_server(name, address)
        try:
            yield
        finally:
            self._set_name_server(name, self.address)
            self._shell(on, "systemctl stop site-name_server")

    def _add_lines(self, name: str) -> None:
        for each in (names.ISSUER_NAME, names.REGISTRY_NAME):
            self._shell(name, f"grep -qwF {each} /etc/hosts || echo {self.address} {each} >> /etc/hosts")

    def _set_name_server(self, name: str, address: str) -> None:
        self._shell(name, f"echo nameserver {address} > /etc/resolv.conf")

    def _start(self, host: str, program: str, *arguments: str) -> None:
        unit = ["systemd-run", "--collect", f"--unit=site-{program}", "--property=Restart=always"]
        self.hosts[host].exec([*unit, "python3", "-I", f"{SHARED}/{program}.py", *arguments])

    def _shell(self, host: str, script: str) -> None:
        self.hosts[host].exec(["sh", "-ec", script], timeout=180)
