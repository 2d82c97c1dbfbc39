"""Format the certificates of a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.cli.output.console import lines, out
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from datetime import datetime

    from scaler.model.certificates import CertificateList, ClusterCertificate


def data(found: CertificateList) -> dict[str, Any]:
    """Return the certificates for programs."""
    earliest = {host: each.model_dump(mode="json")["ends"] for host, each in sorted(found.earliest().items())}
    return {**found.model_dump(mode="json"), "earliest": earliest}


def show(found: CertificateList, *, verbose: bool = False) -> None:
    """Print a row for each certificate; without ``verbose``, hosts whose rows are equal share one."""
    served = {(each.host, each.fingerprint) for each in found.certificates if each.source == "served"}
    hosts = dict[tuple[str, ...], list[str]]()
    for each in found.certificates:
        # A served certificate that its file has is a note in the row of the file.
        if verbose or each.source == "file" or each.kind == "loopback" or each.stale:
            note = _note(each, served=(each.host, each.fingerprint) in served)
            details = (each.host, each.serial, each.subject) if verbose else ()
            row = (f"{each.ends:%Y-%m-%d}", _left(each.ends, found.at), each.what, note, *details)
            hosts.setdefault(row, []).append(each.host)
    rows = [("ENDS", "LEFT", "HOSTS", "CERTIFICATE", "NOTE", *(("SERIAL", "SUBJECT") if verbose else ()))]
    rows += [(*row[:2], shown(host_list(names)), *row[2:4], *row[5:]) for row, names in hosts.items()]
    console = out()
    for row, line in zip(rows, lines(rows), strict=True):
        console.out(line, style="red" if row[1] == "expired" else None)


def _left(ends: datetime, now: datetime) -> str:
    return "expired" if ends < now else f"{(ends - now).days}d"


def _note(each: ClusterCertificate, *, served: bool) -> str:
    if each.kind == "loopback":
        return "loopback certificate, in the API server's memory"
    if each.stale:
        why = "served, but its file has another" if each.source == "served" else "newer than the process"
        return f"{why}: restart {', '.join(each.stale)}"
    return "CA" if each.kind == "ca" else "served" if served else ""
