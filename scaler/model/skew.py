"""Check versions by Kubernetes' version skew policy, with a sentence for each violation."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.versions import facts, minor, newest_row

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

_ONE_MINOR_BEHIND = ("kube-controller-manager", "kube-scheduler")


def of_apiservers(versions: Sequence[str]) -> Iterator[str]:
    """Yield a message if API servers are more than one minor apart."""
    known = sorted({minor(version) for version in versions if minor(version)})
    if known and known[-1][1] - known[0][1] > 1:
        yield (
            f"API servers run {_format(known[0])} and {_format(known[-1])}: they may be one minor apart, "
            "and only during an upgrade"
        )


def beside_apiservers(component: str, version: str, apiservers: Sequence[str]) -> Iterator[str]:
    """Yield a message for each minor version of ``apiservers`` that does not support ``component`` at ``version``.

    All API servers count, since the component's requests may reach any of them.
    """
    own = minor(version)
    for server in _one_per_minor(apiservers):
        if not own:
            continue
        behind = minor(server)[1] - own[1]
        allowed = 1 if component in _ONE_MINOR_BEHIND else (newest_row(facts().skew, server) or 0)
        if behind < 0:
            yield f"{component} {version} is newer than API server {server}: upgrade the API servers first"
        elif behind > allowed:
            yield f"{component} {version} is {behind} minors older than API server {server}; {allowed} are allowed"


def beside_kubelet(proxy: str, kubelet: str) -> Iterator[str]:
    """Yield a message if the versions of a kube-proxy and the kubelet on the same host are too far apart."""
    if not minor(proxy) or not minor(kubelet):
        return
    newer = max((proxy, kubelet), key=minor)
    apart, allowed = abs(minor(proxy)[1] - minor(kubelet)[1]), newest_row(facts().skew, newer) or 0
    if apart > allowed:
        yield f"kube-proxy {proxy} and kubelet {kubelet} are {apart} minors apart; {allowed} are allowed"


def _one_per_minor(versions: Iterable[str]) -> list[str]:
    by_minor = {minor(version): version for version in versions if minor(version)}
    return [by_minor[each] for each in sorted(by_minor)]


def _format(version: tuple[int, ...]) -> str:
    return ".".join(str(number) for number in version)
