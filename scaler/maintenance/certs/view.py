"""Describe a renewal: its certificates, its restarts, and what a run has renewed."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.engine.change_view import ChangeView, section
from scaler.model.certificates import HERE, DueCertificate, Renewal
from scaler.model.plans import known_steps
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.engine.run import Outcome
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan


_ROWS = 30


class RenewalView(ChangeView):
    """The view of certs renew, which lists certificates in place of a result and hosts."""

    plan: Plan

    @property
    def _renewal(self) -> Renewal:
        return self.plan.renewal or Renewal()

    def result(self, cluster: Cluster, arrow: str) -> Iterable[str]:
        """Return no result."""
        del cluster, arrow
        return ()

    def listed_hosts(self) -> Sequence[Host]:
        """Return no hosts."""
        return ()

    def details(self) -> Iterator[str]:
        """Yield the certificates that are renewed."""
        if self.plan.empty:
            yield "no certificate is renewed" if self._is_left_out else "no certificate is due: nothing to do"
        elif not self._renewal.due:
            yield "Certificates: all are in place"
        else:
            yield from section(f"Certificates ({len(self._renewal.due)}), present and new end:", self._table())

    def _table(self) -> Iterator[str]:
        """Yield the certificates by their end and place; hosts that have the same share a line."""
        hosts_by_row: dict[tuple[str, str], list[str]] = {}
        for certificate in sorted(self._renewal.due, key=lambda due: (due.ends.date(), due.host != HERE)):
            new_end = certificate.new_ends.date() if certificate.new_ends else "-"
            ends = f"{certificate.ends:%Y-%m-%d}  {new_end}"
            hosts_by_row.setdefault((ends, _place_of(certificate)), []).append(certificate.host)
        rows = [(ends, self.format_hosts(names), place) for (ends, place), names in hosts_by_row.items()]
        listed = rows if self.verbose else rows[:_ROWS]
        ends_width = max(len(ends) for ends, _, _ in listed)
        hosts_width = max(len(hosts) for _, hosts, _ in listed)
        for ends, hosts, place in listed:
            yield f"{ends:{ends_width}}  {hosts:{hosts_width}}  {place}"
        if len(rows) > len(listed):
            yield f"and {len(rows) - len(listed)} more lines; --verbose lists them"

    @property
    def _is_left_out(self) -> bool:
        """Return whether a host is left out, or keeps a certificate that is due."""
        return bool(self._renewal.away or self._renewal.left)

    def phases(self) -> Iterator[str]:
        """Yield a line for each step, with all its hosts."""
        hosts_by_step: dict[str, list[str]] = {}
        for spec in self.plan.steps:
            hosts_by_step.setdefault(spec.step, []).extend(spec.hosts)
        for step, names in hosts_by_step.items():
            if words := self.plan.kind.words_for(known_steps.find(step)):
                yield words.format(hosts=self.format_hosts(names))

    def effects(self, edits: Sequence[str]) -> Iterator[str]:
        """Yield the restarts of services before the other changes."""
        hosts_by_services: dict[str, list[str]] = {}
        for name, services in self._renewal.restarts.items():
            hosts_by_services.setdefault(", ".join(services), []).append(name)
        restarts = [f"{self.format_hosts(names)}: {services}" for services, names in hosts_by_services.items()]
        yield from section("Restarts:", restarts)
        yield from super().effects(edits)

    def rollback(self) -> str:
        """Return until when the previous certificates can be restored."""
        if self.plan.has_step(Tag.REPLACES_EXPIRED):
            return "none to expired certificates; after a failure, run the same command again"
        return "not automatic, use runs rollback; none once the run has ended"

    def result_data(self, outcome: Outcome | None) -> dict[str, Any]:
        """Return the certificates that the run has renewed, and the certificates and hosts that it has left out."""
        finished: set[str] = set()
        if outcome and outcome.succeeded:
            finished = {HERE, *outcome.succeeded} - outcome.postponed.keys()
        renewed = [certificate for certificate in self._renewal.due if certificate.host in finished]
        return {
            "renewed": [certificate.model_dump(mode="json", exclude={"reason"}) for certificate in renewed],
            "not_renewed": [certificate.model_dump(mode="json") for certificate in self._renewal.left],
            "away": self._renewal.away,
        }


def _place_of(certificate: DueCertificate) -> str:
    if certificate.kind == "loopback":
        return "the API server's loopback certificate"
    return f"the CA in {certificate.what}" if certificate.kind == "ca" else certificate.what
