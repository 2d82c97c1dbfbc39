"""Decide which settings let other hosts reach a single etcd member over TLS, and edit its files; there is no I/O.

A listener without TLS on loopback stays: backups and monitoring use it, and cannot all be found.
"""

from typing import NamedTuple
from urllib.parse import SplitResult, urlsplit

from scaler.errors import PreflightError
from scaler.install.reference.master import APISERVER, ETCD, Part, field_of
from scaler.model import setting_lines
from scaler.model.endpoints import is_loopback
from scaler.model.etcd import client_url, peer_url
lazy from scaler.install.reference.component_files import ComponentFiles
lazy from scaler.model.inventory import EtcdClient, Host

DIRECTORY = "/etc/etcd-pki"
CA, CA_KEY = f"{DIRECTORY}/ca.crt", f"{DIRECTORY}/ca.key"
MEMBER, MEMBER_KEY = f"{DIRECTORY}/member.crt", f"{DIRECTORY}/member.key"
CLIENT, CLIENT_KEY = f"{DIRECTORY}/apiserver-client.crt", f"{DIRECTORY}/apiserver-client.key"

_DROP_IN = "/etc/systemd/system/etcd.service.d/scaler-tls.conf"
_TLS = {"cert-file": MEMBER, "key-file": MEMBER_KEY, "trusted-ca-file": CA, "client-cert-auth": "true"}
_API_SERVER_TLS = {"etcd-cafile": CA, "etcd-certfile": CLIENT, "etcd-keyfile": CLIENT_KEY}
_ALL_ADDRESSES = ("0.0.0.0", "::")  # noqa: S104 - only compared


class Member(NamedTuple):
    """The only member of etcd and the only API server, as they run on ``host``."""

    host: Host
    setup: ComponentFiles

    def setting(self, flag: str) -> str:
        """Return a setting of etcd, which its configuration file may have in a section."""
        return Part(self.host, self.setup).setting(flag, ETCD)

    def urls(self, flag: str) -> list[str]:
        """Return the URLs of a setting of etcd, or its default."""
        default = "http://localhost:2380" if "peer" in flag else "http://localhost:2379"
        return (self.setting(flag) or default).split(",")

    @property
    def serves_clients(self) -> bool:
        """Whether an API server on another host could use the member, with a certificate like that of this one."""
        has_files = all(self.setup.setting(APISERVER, flag) for flag in _API_SERVER_TLS)
        return has_files and self.urls("advertise-client-urls")[0] == client_url(self.host)

    @property
    def serves_peers(self) -> bool:
        """Whether a member on another host could join."""
        has_files = all(self.setting(f"peer-{flag}") for flag in _TLS if flag.endswith("-file"))
        return has_files and self.urls("initial-advertise-peer-urls")[0] == peer_url(self.host)

    @property
    def needs_move(self) -> bool:
        """Whether etcd has to restart with other settings before a master can join."""
        return not (self.serves_clients and self.serves_peers)

    @property
    def replaced_certificates(self) -> frozenset[str]:
        """The paths of the certificates in place of which the move sets others, from its own CA."""
        paths = [] if self.serves_peers else [self.setting("peer-cert-file")]
        if not self.serves_clients:
            paths += [self.setting("cert-file"), self.setup.setting(APISERVER, "etcd-certfile")]
        return frozenset(filter(None, paths))

    @property
    def kept_urls(self) -> list[str]:
        """The URLs without TLS at which local clients still reach the member after the move."""
        kept = []
        for url in map(urlsplit, self.urls("listen-client-urls")):
            if url.scheme == "http" and url.hostname in _ALL_ADDRESSES:
                kept.append(f"http://127.0.0.1:{url.port}")
            elif url.scheme == "http" and is_loopback(url.hostname or ""):
                kept.append(url.geturl())
        return list(dict.fromkeys(kept))

    @property
    def lost_urls(self) -> list[str]:
        """The URLs at which a client, as it is set up now, no longer reaches the member after the move."""
        if self.serves_clients:
            return []
        return [url for url in self.urls("listen-client-urls") if url not in self.kept_urls]

    def client(self, like: EtcdClient) -> EtcdClient:
        """Return how scaler queries the running member; ``like`` has the settings that do not depend on TLS."""
        urls = [urlsplit(url) for url in self.urls("listen-client-urls")]
        with_tls = [url for url in urls if url.scheme == "https"]
        values = like.model_dump(exclude={"ca", "certificate", "key"})
        values["plain_http"] = not with_tls
        values["loopback"] = any(map(_includes_loopback, with_tls or urls))
        if with_tls:
            values["ca"] = self.setting("trusted-ca-file") or like.ca
            values["certificate"] = self.setting("cert-file")
            values["key"] = self.setting("key-file")
        return like.model_validate(values)


def changed_files(member: Member) -> dict[str, str]:
    """Return the new text of each file that the move changes; raises PreflightError if scaler cannot edit one."""
    setup = member.setup
    before = {path: setup.text(path) for path in setup.files}
    texts = dict(before)
    for flag, value in _etcd_settings(member).items():
        texts |= _with_etcd_setting(member, texts, flag, value)
    if not member.serves_clients:
        for flag, value in {"etcd-servers": client_url(member.host), **_API_SERVER_TLS}.items():
            texts |= _with_api_server_setting(member, texts, flag, value)
    changed = {path: text for path, text in texts.items() if text != before.get(path)}
    if read_only := ", ".join(path for path in changed if path in setup.read_only):
        raise PreflightError(
            f"{member.host.name}: {read_only} is immutable or mounted read-only, so etcd cannot get TLS",
            hint="make it writable, for example with chattr -i; nothing was changed",
        )
    return changed


def _etcd_settings(member: Member) -> dict[str, str]:
    wanted = {}
    if not member.serves_clients:
        own_url = client_url(member.host)
        local_with_tls = ["https://127.0.0.1:2379"] if _has_tls_on_loopback(member) else []
        wanted["listen-client-urls"] = ",".join([own_url, *local_with_tls, *member.kept_urls])
        wanted["advertise-client-urls"] = own_url
        wanted |= _TLS
    if not member.serves_peers:
        own_url = peer_url(member.host)
        wanted["listen-peer-urls"] = own_url
        wanted["initial-advertise-peer-urls"] = own_url
        if member.setting("initial-cluster"):
            wanted["initial-cluster"] = f"{member.setting('name') or 'default'}={own_url}"
        wanted |= {f"peer-{flag}": value for flag, value in _TLS.items()}
    return wanted


def _has_tls_on_loopback(member: Member) -> bool:
    urls = map(urlsplit, member.urls("listen-client-urls"))
    return any(url.scheme == "https" and _includes_loopback(url) for url in urls)


def _includes_loopback(listener: SplitResult) -> bool:
    return listener.hostname in _ALL_ADDRESSES or is_loopback(listener.hostname or "")


def _with_etcd_setting(member: Member, texts: dict[str, str], flag: str, value: str) -> dict[str, str]:
    """Return the files that change if etcd gets ``value`` for ``flag``, where it has its other settings."""
    if config := member.setting("config-file"):
        if texts.get(config, "{").lstrip().startswith("{"):
            raise _not_editable(member, f"{config} is no YAML file that scaler can edit", "give etcd flags instead")
        return {config: setting_lines.with_field(texts[config], *field_of(flag), value)}
    variable = f"ETCD_{flag.upper().replace('-', '_')}"
    if changed := setting_lines.with_changes(texts, flag, value, variable):
        return changed
    if changed := setting_lines.with_new_flag(texts, flag, value, before="data-dir"):
        return changed
    return {_DROP_IN: texts.get(_DROP_IN, "[Service]\n") + f"Environment={variable}={value}\n"}


def _with_api_server_setting(member: Member, texts: dict[str, str], flag: str, value: str) -> dict[str, str]:
    if changed := setting_lines.with_changes(texts, flag, value):
        return changed
    if flag != "etcd-servers" and (changed := setting_lines.with_new_flag(texts, flag, value, before="etcd-servers")):
        return changed
    raise _not_editable(member, f"no file of {APISERVER} sets --etcd-servers", "set it in the unit")


def _not_editable(member: Member, why: str, remedy: str) -> PreflightError:
    return PreflightError(f"{member.host.name}: etcd cannot get TLS: {why}", hint=f"{remedy}; nothing was changed")
