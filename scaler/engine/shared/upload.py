"""Keep the journal of a run current in the cluster, and delete old journals there when the run ends.

An upload that fails never fails the run: the next one has all events, and the Lease decides when the run must stop.
"""

from __future__ import annotations

import math
from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.clock import retry
from scaler.clients.kube import ForbiddenError, InvalidError, applied, journals
from scaler.clients.kube.journals import InventoryChange, JournalSummary, StoredJournal
from scaler.clients.timeouts import scaled
from scaler.engine import history, prune
from scaler.engine.host_context import StepContext
from scaler.engine.journal import MAX_BYTES
from scaler.engine.shared import index, last_changes
from scaler.engine.shared.content import Filter
from scaler.engine.shared.download import KEPT_JOURNAL_COUNT
from scaler.engine.shared.index import IndexEntry
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.journal_facts import Intent
from scaler.model.plans.endpoint_change import EndpointChange, summarize_move
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from datetime import datetime

    from scaler.clients.kube import Kube
    from scaler.engine.context import RunContext
    from scaler.engine.events import Event
    from scaler.engine.journal import Journal
    from scaler.engine.run_summary import Run
    from scaler.engine.shared.download import SharedJournals

_REQUEST_TIMEOUT_SECONDS = 3
# After a failure, only the events before a change are worth the timeout of a request for this long.
_PAUSE_AFTER_FAILURE_SECONDS = 30
_FINAL_UPLOAD_ATTEMPTS = 3
# All annotations of an object may have 256 kB.
_MAX_NAMED_HOSTS = 500
# The other events are followed by one of these at once.
_URGENT_EVENT_KINDS = {"run-started", "step-intent", "step-fact", "undo-intent"}
_PERMANENT_ERRORS = (ForbiddenError, InvalidError)


class _RedactedJournal:
    """Collect the events of a journal as they are stored in the cluster."""

    def __init__(self) -> None:
        self._filter = Filter()
        # ``events`` are the originals; ``content`` has one redacted line of JSON for each of them.
        self.events: list[Event] = []
        self.content = bytearray()
        self._added_hosts: list[str] = []
        self._removed_hosts: list[str] = []
        self._done_steps: set[str] = set()

    def update(self, events: Sequence[Event]) -> None:
        """Append the new events; ``events`` is the whole journal so far."""
        new_events = events[len(self.events) :]
        for event in new_events:
            self.content += self._filter.line(event)
            self.events.append(event)
            if event.kind == "step-done":
                self._record_done_step(event)

    def _record_done_step(self, event: Event) -> None:
        """Keep what the summary needs of ``event``, so that an upload does not search all events."""
        self._done_steps.add(event.step)
        if step_matches(event.step, Tag.ADDS_TO_INVENTORY):
            self._added_hosts += event.hosts
        if step_matches(event.step, Tag.REMOVES_FROM_INVENTORY):
            self._removed_hosts += event.hosts

    def to_upload(self, sort_time: datetime, *, needed: bool, grows: bool) -> journals.Upload:
        """Return the journal with its summary.

        ``sort_time`` places the run among the other runs. ``needed`` protects the journal from deletion.
        Raises InvalidError if the journal is larger than other machines read.
        """
        if len(self.content) > MAX_BYTES:
            raise InvalidError(f"it is larger than {MAX_BYTES >> 20} MB, the limit for a journal")
        summary = JournalSummary(
            order=sort_time,
            events=len(self.events),
            ended=self.events[-1].kind == "run-ended",
            inventory=tuple(self._inventory_changes()),
            endpoint=self._finished_endpoint_move(),
            applied_settings=self._has_applied_settings(),
        )
        return journals.Upload(self.events[0].run, self.content, summary, needed=needed, grows=grows)

    def _has_applied_settings(self) -> bool:
        """Return whether the run has given running hosts the inventory's settings, without a failure."""
        plan = self.events[0].data
        last_event = self.events[-1]
        has_succeeded = last_event.kind == "run-ended" and last_event.data.get("status") == "done"
        # A run without the API may only have used the files that a host has kept.
        has_repaired = any(step_matches(step, Tag.CONFIGURES_UNHEALTHY) for step in self._done_steps)
        uses_inventory = has_repaired or not plan.get("without_api")
        return has_succeeded and uses_inventory and "settings_change" in plan and not plan.get("rolls_back")

    def _finished_endpoint_move(self) -> EndpointChange | None:
        """Return the run's move to another API endpoint, once its last step is done; None for other runs."""
        plan = self.events[0].data
        # This also covers a plan without steps, which has no last step.
        if not self._done_steps:
            return None
        last_step = plan["steps"][-1]["step"]
        return summarize_move(plan) if last_step in self._done_steps else None

    def _inventory_changes(self) -> Iterator[InventoryChange]:
        """Yield the removals and additions of hosts that the run has written into its inventory so far.

        The lists of hosts are truncated, since they must fit into an annotation of the journal's Secret.
        """
        # The first event holds the plan; "leaves" and "makes" name the inventory groups that hosts leave and join.
        plan = self.events[0].data
        dead_hosts = set(plan.get("dead", ()))
        removed = self._removed_hosts
        removed_alive = tuple(name for name in removed if name not in dead_hosts)
        removed_dead = tuple(name for name in removed if name in dead_hosts)
        added = tuple(self._added_hosts)
        if removed:
            old_group = plan["leaves"]
            if removed_alive:
                yield InventoryChange(group=old_group, joins=False, dead=False, hosts=removed_alive[:_MAX_NAMED_HOSTS])
            if removed_dead:
                yield InventoryChange(group=old_group, joins=False, dead=True, hosts=removed_dead[:_MAX_NAMED_HOSTS])
        if added:
            new_group = plan["makes"]
            yield InventoryChange(group=new_group, joins=True, hosts=added[:_MAX_NAMED_HOSTS])


class Uploader:
    """An observer that stores what the ``journal``, the observer before it, has written.

    ``shared`` is what the cluster had when planning started, if that was read. ``seconds`` is the time that all
    requests for journals have taken, including those.
    """

    def __init__(
        self, cluster: str, context: RunContext, journal: Journal, initial_download: SharedJournals | None
    ) -> None:
        self._cluster = cluster
        self._context = context
        self._journal = journal
        # The result of listing the cluster's journals before the run; None if that was not tried.
        self._initial_download = initial_download
        self._clock = context.clock
        self._cluster_journals = dict(initial_download.stored) if initial_download else {}
        self._redacted_journal = _RedactedJournal()
        self._last_upload: StoredJournal | None = None
        # The time by which all machines sort this run among the others; ``_start`` sets the final value.
        self._sort_time = context.clock.now()
        self._upload_error: ScalerError | None = None
        self._last_attempt_at = -math.inf
        # The time spent on requests for journals, beginning with the initial download.
        self.seconds = initial_download.seconds if initial_download else 0.0
        self._cluster_exists = not context.plan.creates_cluster

    @property
    def _kube(self) -> Kube:
        """The run's client with a short timeout, since the run waits for each upload."""
        return self._context.kube.within(_REQUEST_TIMEOUT_SECONDS)

    @property
    def findings(self) -> tuple[Finding, ...]:
        """Return a finding if the last upload of the journal has failed."""
        error = self._upload_error
        if error is None:
            return ()
        if isinstance(error, _PERMANENT_ERRORS):
            message = f"the journal of this run is not shared with other machines: {error.message}"
            fix = error.hint or "resume or roll back its runs only on this machine"
            return (Finding.action("journal-not-shared", message, fix=fix),)
        # The next run on this machine repeats the upload.
        message = f"other machines see the end of this run only after the next run on this one: {error.message}"
        return (Finding.note("journal-shared-late", message),)

    def on_event(self, event: Event) -> None:
        """Upload the journal if that is allowed and due at ``event``, and add the time taken to ``seconds``."""
        is_forbidden = self._initial_download is not None and self._initial_download.forbidden
        journal_has_events = bool(self._journal.recorded)
        if journal_has_events and not is_forbidden:
            began = self._clock.monotonic()
            self._upload_if_due(event)
            self.seconds += self._clock.monotonic() - began
        # A step records an intent just before an action, like removing an etcd member.
        if isinstance(event.fact, Intent):
            # Raise an error if the run has lost the Lease during the upload, or while the step waited.
            self._context.fence()

    def _upload_if_due(self, event: Event) -> None:
        """Upload the journal at the start and the end of the run, and in between whenever that is due."""
        if event.kind == "run-started":
            self._start(event)
        elif event.kind == "run-ended":
            self._end(event)
        elif event.kind == "step-done" and step_matches(event.step, Tag.AWAITS_FIRST_API):
            # The first API server of a new cluster now answers, so uploads can begin.
            self._cluster_exists = True
        elif self._is_due(event):
            uploaded = self._upload()
            step_or_undo_begins = event.kind in {"step-intent", "undo-intent"}
            if step_or_undo_begins and not uploaded:
                # The failed request took time, so check again that this run still holds the Lease.
                self._context.fence()

    def _is_due(self, event: Event) -> bool:
        """Return whether to upload at ``event``; uploads are rarer after a failure."""
        seconds_since_attempt = self._clock.monotonic() - self._last_attempt_at
        # An urgent event records a fact, or announces a change; the other events can wait for the next upload.
        is_urgent = event.kind in _URGENT_EVENT_KINDS
        if self._upload_error:
            api_may_be_down = self._context.plan.without_api
            retries_at_once = is_urgent and not api_may_be_down
            if not retries_at_once:
                # ``scaled`` multiplies by the setting timeout_factor.
                return seconds_since_attempt >= scaled(_PAUSE_AFTER_FAILURE_SECONDS)
        return is_urgent

    def _upload(self, *, needed: bool = True, attempts: int = 1) -> bool:
        """Store the journal as it is now, and return whether that succeeded.

        ``needed`` marks the journal as one that must stay in the cluster. After a refusal by the API, nothing is sent.
        """
        was_refused_earlier = isinstance(self._upload_error, _PERMANENT_ERRORS)
        if not self._cluster_exists or was_refused_earlier:
            return False
        self._redacted_journal.update(self._journal.recorded)
        has_ended = self._journal.recorded[-1].kind == "run-ended"
        try:
            upload = self._redacted_journal.to_upload(self._sort_time, needed=needed, grows=not has_ended)
            write = partial(journals.write, self._kube, upload, self._last_upload)
            stored = retry(self._clock, write, when=lambda e: not isinstance(e, _PERMANENT_ERRORS), attempts=attempts)
        except ScalerError as e:
            self._upload_error = e
        else:
            self._upload_error = None
            self._last_upload = stored
            self._cluster_journals[stored.run] = stored
        self._last_attempt_at = self._clock.monotonic()
        return self._upload_error is None

    def _start(self, start_event: Event) -> None:
        """Choose the run's sort time, upload its journal and missing earlier ones, and add it to the local index."""
        entries = index.read(self._cluster)
        # Runs are sorted by the time in ``order``, which is normally their start.
        known_sort_times = [journal.summary.order for journal in self._cluster_journals.values()]
        known_sort_times += [entry.order for entry in entries.values()]
        # This run holds the Lease, so it must sort after all known runs, even if the clocks disagree.
        self._sort_time = start_event.at
        if known_sort_times:
            just_after_latest_run = max(known_sort_times) + timedelta(microseconds=1)
            self._sort_time = max(start_event.at, just_after_latest_run)
        uploaded = self._upload()
        if uploaded:
            with suppress(ScalerError):
                self._upload_earlier_journals(start_event, entries)
        entries[start_event.run] = IndexEntry(order=self._sort_time, unsent=not uploaded)
        with suppress(OSError):
            index.write(self._cluster, entries)

    def _upload_earlier_journals(self, start_event: Event, entries: dict[str, IndexEntry]) -> None:
        """Upload the journals of this machine's earlier runs that are missing or incomplete in the cluster.

        That covers the runs that are still needed, the runs linked to them, and recent runs whose upload failed.
        ``entries`` is this machine's index of runs, by name.
        """
        if self._initial_download is None or self._initial_download.error:
            # It is unknown which journals the cluster lacks.
            return
        needed = {name for name, journal in self._initial_download.stored.items() if journal.needed}
        needed |= _continued_runs(start_event)
        # The name of a run begins with its time.
        recent_runs = sorted(entries)[-KEPT_JOURNAL_COUNT:]
        unsent = {name for name in recent_runs if entries[name].unsent}
        if not needed and not unsent:
            return
        local_runs = history.runs(self._cluster)
        wanted = prune.related_to(needed, local_runs) | unsent
        for run in local_runs:
            if run.name in wanted:
                self._upload_if_behind(run)

    def _upload_if_behind(self, run: Run) -> None:
        """Upload the journal of an earlier ``run`` of this machine, if the cluster lacks some of its events.

        The parts of a killed run are joined too, which replaces a lost part.
        """
        if run.is_copy or run.running or run.problem or run.is_finished_by_later_run:
            return
        stored = self._cluster_journals.get(run.name)
        if stored and stored.summary.events > run.count:
            return
        if stored and stored.summary.events == run.count and not stored.summary.parts:
            return
        redacted_journal = _RedactedJournal()
        redacted_journal.update(run.events)
        upload = redacted_journal.to_upload(run.sort_time, needed=True, grows=False)
        # No part is reused: this process may know other secrets, and so redact the events differently.
        previous = stored.without_parts() if stored else None
        self._cluster_journals[run.name] = journals.write(self._kube, upload, previous)

    def _end(self, end_event: Event) -> None:
        """Upload the journal with its ``end_event``, then delete the old journals that no run needs."""
        needed_runs = self._find_needed_runs(end_event)
        if needed_runs is None:
            # Some runs may be unknown here, so this journal stays needed unless the run succeeded.
            succeeded = end_event.data.get("status") == "done"
            is_needed = not succeeded
        else:
            is_needed = end_event.run in needed_runs
        api_may_be_down = self._context.plan.without_api
        attempts = 1 if api_may_be_down else _FINAL_UPLOAD_ATTEMPTS
        with suppress(ScalerError):
            uploaded = self._upload(needed=is_needed, attempts=attempts)
            if uploaded and needed_runs is not None:
                self._keep_last_changes()
                self._delete_old_journals(needed_runs)
            if not uploaded and not is_needed:
                # An earlier upload would still show this run as unfinished.
                self._delete_outdated_upload(end_event.run)

    def _keep_last_changes(self) -> None:
        """Copy the changes of hosts into the record that outlasts the journals; a failure leaves a gap in it."""
        # A run without the API may restore etcd, which outdates the journals that were listed before it.
        if isinstance(self._context, StepContext) and not self._context.plan.without_api:
            with suppress(ScalerError):
                applied.update(self._kube, partial(last_changes.merge, stored=self._cluster_journals))

    def _delete_outdated_upload(self, run: str) -> None:
        """Delete the earlier upload of ``run`` if the API refuses to update it: it shows the run as unfinished."""
        was_uploaded_before = self._last_upload is not None
        update_was_refused = isinstance(self._upload_error, _PERMANENT_ERRORS)
        if was_uploaded_before and update_was_refused:
            journals.delete(self._kube, run)

    def _find_needed_runs(self, end_event: Event) -> set[str] | None:
        """Return the names of the runs whose journals must stay: unfinished runs, and the runs that they depend on.

        Returns None if this machine may not know all runs.
        """
        if self._initial_download is None or self._initial_download.error:
            return None
        other_needed_journals = [
            journal for journal in self._cluster_journals.values() if journal.needed and journal.run != end_event.run
        ]
        this_run_succeeded = end_event.data.get("status") == "done"
        if this_run_succeeded and not other_needed_journals:
            # No run is unfinished, so the journals need not be read.
            return set()
        try:
            # Check that this run still holds the Lease; otherwise an unknown run may have started.
            self._context.fence()
        except ScalerError:
            return None
        all_runs = history.runs(self._cluster)
        for run in all_runs:
            if run.name == end_event.run:
                # This run has ended, although its journal is still open.
                run.running = False
        return prune.needed(all_runs)

    def _delete_old_journals(self, needed_runs: set[str]) -> None:
        """Delete the cluster's journals that are no longer needed; recent ones are only marked as unneeded.

        A journal stays needed while it has that mark and is among ``needed_runs``. This method only removes marks.
        """
        oldest_first = sorted(self._cluster_journals.values(), key=lambda journal: (journal.summary.order, journal.run))
        excess_count = len(oldest_first) - KEPT_JOURNAL_COUNT
        for position, journal in enumerate(oldest_first):
            is_marked_as_needed = journal.needed
            is_still_needed = is_marked_as_needed and journal.run in needed_runs
            if is_still_needed:
                continue
            if position < excess_count:
                journals.delete(self._kube, journal.run)
            elif is_marked_as_needed:
                journals.mark_unneeded(self._kube, journal.run)


def _continued_runs(start_event: Event) -> set[str]:
    """Return the names of the runs that a run resumes, rolls back or continues, from its ``start_event``."""
    plan = start_event.data
    names = {plan.get("resumes", ""), plan.get("rolls_back", "")}
    names.discard("")
    if earlier_runs_by_host := start_event.continues:
        for earlier_runs in earlier_runs_by_host.values():
            names.update(earlier_runs)
    return names
