"""The modes of kube-proxy: their requirements, and the versions that have them."""

from __future__ import annotations

from typing import Literal

from scaler.model import versions
from scaler.model.base import Value
from scaler.model.network import Needs

Mode = Literal["iptables", "ipvs", "nftables", "none"]
DEFAULT_MODE: Mode = "iptables"
# The default of kube-proxy, if its configuration has none.
DEFAULT_SCHEDULER = "rr"

# From this version on, kube-proxy calls the kernel directly, without the program conntrack.
_WITHOUT_CONNTRACK = "1.32"


class ExistingProxy(Value):
    """The mode of kube-proxy on the existing nodes, as read from ``host``; ``why`` is the reason if it is unknown.

    ``in_pods`` means that a DaemonSet runs kube-proxy; then scaler does not install it on new nodes.
    ``fails`` means that kube-proxy does not run on ``host``, although it should.
    """

    mode: str = ""
    scheduler: str = ""
    host: str = ""
    in_pods: bool = False
    fails: bool = False
    # The host, if it also runs an API server that accepts no bootstrap tokens.
    without_tokens: str = ""
    why: str = ""


def needs(mode: str, scheduler: str = "") -> Needs:
    """Return the requirements of ``mode`` for a host; an empty mode is the default one."""
    match mode or DEFAULT_MODE:
        case "ipvs":
            # Since 1.26 kube-proxy exits if one is missing. Before, it fell back to iptables and logged that.
            modules = ("ip_vs", f"ip_vs_{scheduler or DEFAULT_SCHEDULER}", "nf_conntrack", "ip_set")
            programs = ("iptables", "ipset")
            return _needs(mode, modules, programs)
        case "nftables":
            found = _needs(mode, ("nf_tables", "nf_conntrack"), ("nft",))
            kernel = next(row.below for row in versions.facts().kernels if row.mode == mode)
            return found.model_copy(update={"kernel": kernel, "kernel_for": "kube-proxy's mode nftables"})
        case "none":
            return Needs()
        case _:
            return _needs(DEFAULT_MODE, ("nf_conntrack",), ("iptables",))


def _needs(mode: str, modules: tuple[str, ...], programs: tuple[str, ...]) -> Needs:
    what = f"kube-proxy's mode {mode}"
    return Needs(modules=dict.fromkeys(modules, what), programs=dict.fromkeys(programs, what))


def refusal(mode: str, version: str) -> str:
    """Return why kube-proxy ``version`` does not have ``mode``, empty if it does."""
    row = _row(mode)
    if row and not versions.exists_in(version, row):
        return f"kube-proxy {version} has no mode {mode}, which was added in {row.since}"
    return ""


def misreads(mode: str, version: str, nft: str) -> str:
    """Return why kube-proxy ``version`` does not work with the host's ``nft``, empty if it does."""
    facts = versions.facts()
    reads = versions.newest_row(facts.kube_proxy_reading_nft, version)
    old = reads and versions.parts(version) < versions.parts(reads)
    if mode != "nftables" or not old or versions.parts(nft) < versions.parts(facts.nft_changed):
        return ""
    return f"kube-proxy {version} does not work in mode nftables with nft {nft}; {reads} does"


def warning(mode: str, version: str) -> str:
    """Return a warning if ``mode`` is alpha or deprecated in ``version``, otherwise an empty text."""
    row = _row(mode)
    if mode == "nftables" and versions.needs_gate(version, "NFTablesProxyMode"):
        return f"kube-proxy's mode nftables is alpha in {version}: its feature gate is enabled"
    if row and versions.reached(version, row.deprecated):
        return f"kube-proxy's mode {mode} is deprecated since {row.deprecated}: nftables replaces it"
    return ""


def wants_conntrack(mode: str, version: str) -> bool:
    """Return whether kube-proxy runs the program conntrack.

    Without that program, existing connections still go to endpoints that were removed.
    """
    return mode != "none" and not versions.reached(version, _WITHOUT_CONNTRACK)


def _row(mode: str) -> versions.VersionRow | None:
    return versions.facts().values["kube-proxy"]["proxy-mode"].get(mode)
