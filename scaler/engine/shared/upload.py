"""Keep the journal of a run current in the cluster, and delete old journals there when the run ends.

An upload that fails never fails the run: the next one has all events, and the Lease decides when the run must stop.
"""

from __future__ import annotations

import math
from contextlib import suppress
from datetime import timedelta
from typing import TYPE_CHECKING

from scaler.engine import history, prune
from scaler.engine.shared import index
from scaler.engine.shared.content import Filter
from scaler.engine.shared.download import KEPT
from scaler.engine.shared.index import IndexEntry
from scaler.errors import ScalerError
from scaler.gateways.clock import retry
from scaler.gateways.kube import ForbiddenError, InvalidError, journals
from scaler.gateways.kube.journals import InventoryChange, JournalSummary, StoredJournal
from scaler.gateways.timeouts import scaled
from scaler.plan.catalog.steps import Tag, has_tag
from scaler.plan.endpoint_change import EndpointChange

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from datetime import datetime

    from scaler.engine.events import Event
    from scaler.engine.history import Run
    from scaler.engine.journal import Journal
    from scaler.engine.shared.download import SharedJournals
    from scaler.gateways.kube import Kube
    from scaler.steps.context import RunContext

_REQUEST_SECONDS = 3
# After a failure, only the events before a change are worth the timeout of a request for this long.
_PAUSE_SECONDS = 30
_LAST_ATTEMPTS = 3
# etcd keeps each version of a Secret for minutes, and a rollback of many hosts has thousands of quick steps.
_LARGE_BYTES, _LARGE_SECONDS = 1 << 18, 5
# All annotations of an object may have 256 kB.
_NAMED_HOSTS = 500
# The other events are followed by one of these at once.
_UPLOADED = {"run-started", "step-intent", "step-fact", "undo-intent"}
_OF_MOVE = {"old", "new", "is_vip", "balancers", "installs_balancers", "on_masters"}
_REFUSALS = (ForbiddenError, InvalidError)


class _SharedForm:
    """Collect the events of a journal as they are stored in the cluster."""

    def __init__(self) -> None:
        self._filter = Filter()
        self.events: list[Event] = []
        self.content = bytearray()

    def update(self, events: Sequence[Event]) -> None:
        """Add those of all ``events`` that are new."""
        for event in events[len(self.events) :]:
            self.content += self._filter.line(event)
            self.events.append(event)

    def write(self, kube: Kube, order: datetime, version: str, *, needed: bool) -> StoredJournal:
        """Store the journal in place of its ``version``."""
        changes = list(self._inventory())
        summary = JournalSummary(
            order=order,
            events=len(self.events),
            ended=self.events[-1].kind == "run-ended",
            inventory=tuple(each for each in changes if each.group != "loadbalancers"),
            balancers=tuple(each for each in changes if each.group == "loadbalancers"),
            endpoint=self._finished_move(),
        )
        return journals.write(kube, StoredJournal(self.events[0].run, version, needed, summary), bytes(self.content))

    def _completed(self, tag: Tag) -> list[str]:
        return [name for e in self.events if e.kind == "step-done" and has_tag(e.step, tag) for name in e.hosts]

    def _finished_move(self) -> EndpointChange | None:
        plan = self.events[0].data
        move = plan.get("endpoint")
        if not move or move["old"] == move["new"] or plan.get("rolls_back"):
            return None
        finished = any(e.kind == "step-done" and e.step == plan["steps"][-1]["step"] for e in self.events)
        return EndpointChange.model_validate({key: move[key] for key in _OF_MOVE & move.keys()}) if finished else None

    def _inventory(self) -> Iterator[InventoryChange]:
        plan, joined = self.events[0].data, self._completed("adds-to-inventory")
        lost = set(plan.get("dead", ()))
        for dead in (False, True):
            if left := [name for name in self._completed("removes-from-inventory") if (name in lost) is dead]:
                yield InventoryChange(group=plan["leaves"], joins=False, dead=dead, hosts=tuple(left[:_NAMED_HOSTS]))
        if joined:
            yield InventoryChange(group=plan["makes"], joins=True, hosts=tuple(joined[:_NAMED_HOSTS]))


class Uploader:
    """An observer that stores what the ``journal``, the observer before it, has written.

    ``shared`` is what the cluster had when planning started, if that was read. ``seconds`` is the time that all
    requests for journals have taken, including those.
    """

    def __init__(self, cluster: str, context: RunContext, journal: Journal, shared: SharedJournals | None) -> None:
        self._cluster, self._context, self._journal, self._shared = cluster, context, journal, shared
        self._kube, self._clock = context.kube.within(_REQUEST_SECONDS), context.clock
        self._stored = dict(shared.stored) if shared else {}
        self._form = _SharedForm()
        self._version, self._order = "", context.clock.now()
        self._error: ScalerError | None = None
        self._tried_at = -math.inf
        self.seconds = shared.seconds if shared else 0.0
        self._has_api = not context.plan.creates_cluster

    @property
    def warning(self) -> str:
        """Return what other machines do not know of the run; empty if they know all of it."""
        if self._error is None:
            return ""
        if isinstance(self._error, _REFUSALS):
            return f"the journal of this run is not shared with other machines: {self._error.message}"
        return f"other machines see the end of this run only after the next run on this one: {self._error.message}"

    def on_event(self, event: Event) -> None:
        """Upload the journal if ``event`` comes before a change, or ends the run."""
        if not (self._shared and self._shared.forbidden) and self._journal.recorded:
            began = self._clock.monotonic()
            self._share(event)
            self.seconds += self._clock.monotonic() - began
        if event.kind == "step-fact" and "intent" in event.data:
            # The step is about to act, and may have waited for longer than the Lease is valid.
            self._context.fence()

    def _share(self, event: Event) -> None:
        if event.kind == "run-started":
            self._start(event)
        elif event.kind == "run-ended":
            self._end(event)
        elif event.kind == "step-done" and has_tag(event.step, "awaits-first-api"):
            self._has_api = True
        elif self._is_due(event) and not self._upload() and event.kind in {"step-intent", "undo-intent"}:
            # The Lease was checked before the time that the request took.
            self._context.fence()

    def _is_due(self, event: Event) -> bool:
        waited = self._clock.monotonic() - self._tried_at
        if self._error and (self._context.plan.without_api or event.kind not in _UPLOADED):
            return waited >= scaled(_PAUSE_SECONDS)
        if event.kind == "undo-intent" and len(self._form.content) > _LARGE_BYTES:
            return waited >= _LARGE_SECONDS
        return event.kind in _UPLOADED

    def _upload(self, *, needed: bool = True, attempts: int = 1) -> bool:
        """Store the journal as it is now, and return whether that succeeded."""
        if not self._has_api or isinstance(self._error, _REFUSALS):
            return False
        self._form.update(self._journal.recorded)

        def write() -> StoredJournal:
            return self._form.write(self._kube, self._order, self._version, needed=needed)

        try:
            stored = retry(self._clock, write, when=lambda e: not isinstance(e, _REFUSALS), attempts=attempts)
        except ScalerError as e:
            self._error = e
        else:
            self._error, self._version, self._stored[stored.run] = None, stored.version, stored
        self._tried_at = self._clock.monotonic()
        return self._error is None

    def _start(self, first: Event) -> None:
        entries = index.read(self._cluster)
        orders = [each.summary.order for each in self._stored.values()] + [each.order for each in entries.values()]
        # The Lease has let this run start after all others, even if the clocks disagree.
        self._order = max([first.at, *(order + timedelta(microseconds=1) for order in orders)])
        uploaded = self._upload()
        if uploaded:
            with suppress(ScalerError):
                self._upload_earlier(first, entries)
        entries[first.run] = IndexEntry(order=self._order, unsent=not uploaded)
        with suppress(OSError):
            index.write(self._cluster, entries)

    def _upload_earlier(self, first: Event, entries: dict[str, IndexEntry]) -> None:
        """Upload what the cluster lacks of this machine's earlier runs: after an outage, or of an older release."""
        if self._shared is None or self._shared.error:
            return
        named = {first.data.get("resumes", ""), first.data.get("rolls_back", "")} - {""}
        needed = {name for name, each in self._shared.stored.items() if each.needed}
        needed |= named.union(*(first.continues or {}).values())
        unsent = {name for name in sorted(entries)[-KEPT:] if entries[name].unsent}
        local = history.runs(self._cluster) if needed or unsent else []
        wanted = prune.related_to(needed, local) | unsent
        for run in local:
            stored = self._stored.get(run.name)
            behind = stored is None or stored.summary.events < run.count
            if run.name in wanted and behind and not (run.is_copy or run.running or run.problem or run.settled):
                form = _SharedForm()
                form.update(run.events)
                version = stored.version if stored else ""
                self._stored[run.name] = form.write(self._kube, run.order[0], version, needed=True)

    def _end(self, last: Event) -> None:
        needed = self._still_needed(last)
        attempts = 1 if self._context.plan.without_api else _LAST_ATTEMPTS
        finished = last.run not in needed if needed is not None else last.data.get("status") == "done"
        with suppress(ScalerError):
            if self._upload(needed=not finished, attempts=attempts):
                if needed is not None:
                    self._delete_old(needed)
            elif self._version and finished and isinstance(self._error, _REFUSALS):
                # Otherwise the run would stay unfinished for all other machines.
                journals.delete(self._kube, last.run)

    def _still_needed(self, last: Event) -> set[str] | None:
        """Return the runs that are needed after this one; None if this machine may not know all runs."""
        if self._shared is None or self._shared.error:
            return None
        others = [each for each in self._stored.values() if each.needed and each.run != last.run]
        if not others and last.data.get("status") == "done":
            return set()
        try:
            # Another run may have taken over.
            self._context.fence()
        except ScalerError:
            return None
        return prune.needed(_as_ended(history.runs(self._cluster), last.run))

    def _delete_old(self, needed: set[str]) -> None:
        """Mark the runs that this one has finished, and delete the finished ones beyond the newest, oldest first."""
        ordered = sorted(self._stored.values(), key=lambda each: (each.summary.order, each.run))
        for place, each in enumerate(ordered):
            if each.needed and each.run in needed:
                continue
            if place < len(ordered) - KEPT:
                journals.delete(self._kube, each.run)
            elif each.needed:
                journals.mark_unneeded(self._kube, each.run)


def _as_ended(all_runs: list[Run], name: str) -> list[Run]:
    """Return ``all_runs`` as they are once the process of the run ``name`` has closed its journal."""
    for run in all_runs:
        run.running &= run.name != name
    return all_runs
