"""Find what differs between two masters or etcd members. Everything is compared; this module lists the exceptions."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.probes.running import APISERVER, ETCD
from scaler.host.read import parity
from scaler.model.names import is_address
from scaler.model.redaction.known import SECRETS
from scaler.pki import bundles, names
from scaler.pki.certificates import is_ca
from scaler.preflight.parity.setups import as_text

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Sequence

    from pydantic import JsonValue

    from scaler.preflight.parity.setups import FileDigests, Setup

QUOTA = "--quota-backend-bytes"
_EXCEPTIONS = (
    # The host's identity, and its way to the others.
    "--(advertise-address|etcd-servers|kubeconfig|master|name|advertise-client-urls|initial-(cluster|advertise).*|discovery.*)",
    # Where it keeps its data and its own logs, and how much it logs.
    "--(data-dir|wal-dir|cert-dir|config-file|unsupported-arch)",
    "--(v|vmodule|debug|logger|log-.*|logging-format|(also)?logtostderr|stderrthreshold|enable-log-rotation)",
    # A new member gets the quota that the running ones report.
    QUOTA,
    # Set by systemd or a shell, or meant for etcdctl.
    "PATH|HOME|USER|LOGNAME|SHELL|TERM|LANG|LANGUAGE|LC_.*|(OLD)?PWD|SHLVL|_|container|ETCDCTL_.*",
    "INVOCATION_ID|JOURNAL_STREAM|NOTIFY_SOCKET|(SYSTEMD|MEMORY_PRESSURE|WATCHDOG|LISTEN|XDG)_.*|.*_DIRECTORY",
)
_NOT_COMPARED = re.compile("|".join(_EXCEPTIONS))
# Each host has its own address or name in these.
OWN_ADDRESS = re.compile(r"--.*(bind|listen|address|log-path).*|(?!--).*")
_UNORDERED = re.compile(r"--(feature-gates|(en|dis)able-admission-plugins|runtime-config|controllers|listen-.*)")
_WRITTEN = "--audit-log-path"
# Each host has its own certificate for these, with its key.
_SERVERS = {"--tls-cert-file": "--tls-private-key-file", "--cert-file": "--key-file"}
_SERVERS |= {"--peer-cert-file": "--peer-key-file", "--tls-sni-cert-key": "--tls-sni-cert-key"}
KEYS = {
    **_SERVERS,
    "--etcd-certfile": "--etcd-keyfile",
    "--kubelet-client-certificate": "--kubelet-client-key",
    "--proxy-client-cert-file": "--proxy-client-key-file",
    "--client-cert-file": "--client-key-file",
    "--peer-client-cert-file": "--peer-client-key-file",
}
# A controller with a host's own certificate in place of a CA signs nothing and accepts no user, on any host.
_NEEDS_CA = re.compile(r"--client-ca-file|--cluster-signing-.*-file")
_CLIENT_FIELD = re.compile(r"(?i)client-?(cert(ificate)?|key) ")
# New hosts get the names of all running ones in these certificates.
SERVING = {"--tls-cert-file": APISERVER, "--cert-file": ETCD, "--peer-cert-file": ETCD}


class SettingDifference(NamedTuple):
    """A setting of a component in which two hosts differ, and a sentence about it without any secret."""

    component: str
    setting: str
    text: str

    def __str__(self) -> str:
        return f"{self.component} {self.setting}: {self.text}"


class Comparison:
    """Compare hosts among ``setups``; ``allowed`` are settings and names in certificates that may differ."""

    def __init__(self, setups: Iterable[Setup], allowed: Collection[str] = ()) -> None:
        self._setups = list(setups)
        self._own = {word.lower() for setup in self._setups for word in setup.own}
        self._labels = {word.partition(".")[0] for word in self._own if not is_address(word)}
        self._allowed = {name.lstrip("-").lower() for name in allowed}

    def shared_names(self, setups: Sequence[Setup] | None = None) -> dict[str, tuple[str, ...]]:
        """Return the names in the serving certificates that are no host's own, by the flag of the certificate."""
        found: dict[str, set[str]] = {flag: set() for flag in SERVING}
        for setup in self._setups if setups is None else setups:
            for flag, component in SERVING.items():
                settings = setup.settings(component) if component in setup.found.processes else {}
                for path in setup.paths(settings.get(flag, "")):
                    found[flag].update(self._shared(setup.found.files[path]))
        return {flag: tuple(sorted(each)) for flag, each in found.items()}

    def _shared(self, file: FileDigests) -> list[str]:
        carried = names.names_in(file.certificates.encode()) if bundles.certificates(file.certificates) else set()
        others = {name.lower() for name in carried} - self._own - self._allowed
        return sorted(name for name in others if is_address(name) or name.partition(".")[0] not in self._labels)

    def differences(self, one: Setup, other: Setup, *, new: bool = False) -> Iterator[SettingDifference]:
        """Yield the differences in the components that both have; if ``one`` is ``new``, it needs all shared names."""
        for component in sorted(one.found.processes.keys() & other.found.processes.keys()):
            mine, theirs = one.settings(component), other.settings(component)
            for setting in sorted(mine.keys() | theirs.keys()):
                if _NOT_COMPARED.fullmatch(setting) or setting.lstrip("-").lower() in self._allowed:
                    continue
                pair = _Pair(self, one, other, component, setting, new=new)
                for text in dict.fromkeys(pair.differences(mine.get(setting), theirs.get(setting))):
                    yield SettingDifference(component, setting, text)

    def identity(self, setup: Setup, file: FileDigests, *, subject: bool) -> str:
        """Return what a peer checks in a certificate, apart from names: its CA and, of a client, its subject."""
        leaf = bundles.certificates(file.certificates)[0]
        # During a rotation a cluster has two CAs, and accepts both.
        trusted = bundles.issuer(file.certificates, setup.trusted_cas)
        issuer = "a CA of the cluster" if trusted else leaf.issuer.rfc4514_string()
        user = ",".join(sorted(each.rfc4514_string() for each in leaf.subject))
        return parity.without(f"for {user} from {issuer}" if subject else f"from {issuer}", self._own)

    def missing_names(self, file: FileDigests, like: FileDigests) -> list[str]:
        """Return the shared names of the certificate ``like`` that the one in ``file`` lacks."""
        return names.missing(file.certificates.encode(), self._shared(like))


def compared_files(setup: Setup, component: str, setting: str) -> list[str]:
    """Return the files that count for a setting, with those that they name."""
    value = setup.settings(component).get(setting, "")
    if setting == _WRITTEN or _NOT_COMPARED.fullmatch(setting):
        return []
    return setup.reached(setup.paths(value), lambda file: not _is_own_kubeconfig(component, file))


def same_content(one: FileDigests | None, other: FileDigests) -> bool:
    """Return whether two files are equal, as they are or with each host's own address."""
    return one is not None and any(a == b for a, b in zip(one.digests, other.digests, strict=True))


def _is_own_kubeconfig(component: str, file: FileDigests) -> bool:
    """Return whether a controller reaches its own API server with ``file``; the API server's lead to webhooks."""
    return file.kubeconfig and component != APISERVER


def _leaf_files(setup: Setup) -> Iterator[str]:
    """Yield the paths of the host's own certificates that are no CAs, and of their keys."""
    for settings in map(setup.settings, setup.found.processes):
        for flag, key_flag in KEYS.items():
            for path in setup.paths(settings.get(flag, "")):
                certificates = bundles.certificates(setup.found.files[path].certificates)
                if certificates and not any(map(is_ca, certificates)):
                    yield from (path, *setup.paths(settings.get(key_flag, "")))


class _Pair:
    """One setting on two hosts."""

    def __init__(self, rules: Comparison, one: Setup, other: Setup, component: str, setting: str, *, new: bool) -> None:
        self._rules, self._one, self._other = rules, one, other
        self._component, self._setting, self._new = component, setting, new
        self._seen: set[tuple[str, str]] = set()

    def differences(self, mine: JsonValue, theirs: JsonValue) -> Iterator[str]:
        one, other = self._one, self._other
        if mine is None or theirs is None or not self._same_value(mine, theirs):
            yield f"{self._shown(other, theirs)}, {self._shown(one, mine)}"
        elif self._setting != _WRITTEN:
            for a, b in zip(*(parity.PATH.findall(as_text(value)) for value in (mine, theirs)), strict=True):
                own = self._names_own_file(one, a) and self._names_own_file(other, b)
                yield from self._of_files(a, b, own=own)

    def _names_own_file(self, setup: Setup, path: str) -> bool:
        """Return whether the setting has a certificate or a key at ``path`` that each host has for itself."""
        if self._component != APISERVER and _NEEDS_CA.fullmatch(self._setting):
            return path in _leaf_files(setup)
        return self._setting in {*KEYS, *KEYS.values()}

    def _same_value(self, mine: JsonValue, theirs: JsonValue) -> bool:
        a, b = as_text(mine), as_text(theirs)
        paths = [parity.PATH.findall(text) for text in (a, b)]
        if len(paths[0]) != len(paths[1]):
            return False
        for here, there in zip(*paths, strict=True):
            # A file is compared by its content, wherever it is.
            if self._setting != _WRITTEN and here in self._one.found.files and there in self._other.found.files:
                a = a.replace(here, there)
        if OWN_ADDRESS.fullmatch(self._setting) and (self._setting.startswith("--") or a != b):
            a, b = parity.without(a, self._one.own), parity.without(b, self._other.own)
        return sorted(a.split(",")) == sorted(b.split(",")) if _UNORDERED.fullmatch(self._setting) else a == b

    def _shown(self, setup: Setup, value: JsonValue) -> str:
        if value is None:
            return f"{setup.host.name} {'would' if setup.planned else 'does'} not set it"
        text = as_text(value)
        if SECRETS.is_secret(self._setting, text):
            text = "a value that is not shown"
        return f"{setup.host.name} {'would get' if setup.planned else 'has'} {text}"

    def _of_files(self, here: str, there: str, *, own: bool) -> Iterator[str]:
        """Compare two files and those that they name; ``own`` ones are the certificate or the key of a host."""
        one, other = self._one, self._other
        mine, theirs = one.found.files.get(here), other.found.files.get(there)
        if theirs is None or (here, there) in self._seen or _is_own_kubeconfig(self._component, theirs):
            return
        self._seen.add((here, there))
        if mine is None:
            yield f"{other.host.name} has {there}, {one.host.name} {'would' if one.planned else 'does'} not"
            return
        where = str(one.sources.get(here) or f"{here} on {one.host.name}")
        if not (own or same_content(mine, theirs)):
            yield f"{there} on {other.host.name} has other content than {where}"
            return
        if (own or theirs.kubeconfig) and bundles.certificates(theirs.certificates):
            yield from self._of_certificates(mine, theirs, where, f"{there} on {other.host.name}")
        for name, path in theirs.names.items():
            yield from self._of_files(mine.names.get(name, path), path, own=bool(_CLIENT_FIELD.match(name)))

    def _of_certificates(self, mine: FileDigests, theirs: FileDigests, here: str, there: str) -> Iterator[str]:
        if self._setting in KEYS.values() and self._setting not in KEYS:
            return
        if not bundles.certificates(mine.certificates):
            yield f"{there} has a certificate, {here} has none"
            return
        rules, serves = self._rules, self._setting in _SERVERS
        a, b = (
            rules.identity(self._one, mine, subject=not serves),
            rules.identity(self._other, theirs, subject=not serves),
        )
        if a != b:
            yield f"{there} has a certificate {b}, {here} one {a}"
        needs_names = self._new or SERVING.get(self._setting) != self._component
        if serves and needs_names and (missing := rules.missing_names(mine, theirs)):
            yield f"{here} lacks {', '.join(missing)}, which {there} has"
