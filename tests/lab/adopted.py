"""Faults and observations on adopted clusters."""

from __future__ import annotations

import re
from contextlib import contextmanager
from typing import TYPE_CHECKING

from tests.lab.foreign import Files, Foreign, changed

if TYPE_CHECKING:
    from collections.abc import Iterator

# --etcd-servers, a backend, the route to a node's pods, or its name in /etc/hosts.
NAMES_MEMBERS = re.compile(r"--etcd-servers=|^\s*server .*:6443|ip route replace|scaler: node( m\d)?$|^[\d.]+ m\d$")


@contextmanager
def planted(cluster: Foreign, host: str, fault: str, repair: str) -> Iterator[None]:
    cluster.shell(host, fault)
    try:
        yield
    finally:
        cluster.shell(host, repair)


def failure(cluster: Foreign, code: int, *argv: str, name: str = "prod") -> str:
    done = cluster.scaler(*argv, "--cluster", name)
    assert done.status == code, done.out + done.err
    return " ".join(f"{done.out} {done.err}".split())


def other_lines(before: Files, after: Files, *changing: str) -> list[tuple[str, str, str]]:
    """Return the changed lines that name no member, on all hosts but the ``changing`` ones."""
    return [
        (host, path, line)
        for host in (before.keys() & after.keys()) - set(changing)
        for path, lines in changed(before[host], after[host]).items()
        for line in lines
        if not NAMES_MEMBERS.search(line)
    ]


def members(cluster: Foreign) -> tuple[list[str], str]:
    etcd = cluster.does("status")["etcd"]
    return sorted(each["name"] for each in etcd["members"] if each["healthy"]), etcd["leader"]


def flags(cluster: Foreign, host: str) -> set[str]:
    """Return the flags of the running control plane and etcd, without those that name hosts."""
    words = cluster.shell(host, "ps -ww -o args= -C etcd,kube-apiserver,kube-controller,kube-scheduler").split()
    return {word for word in words if not re.search(r"10\.213\.|^m\d$|\b(new|existing)$", word)}
