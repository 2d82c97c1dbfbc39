"""Keep the HTML report of each run that a job started, beside the job's record."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.timeouts import scaled
from scaler.jobs import history as job_history

if TYPE_CHECKING:
    from scaler.jobs.running.calls import JobRun

_SECONDS = 60.0


def keep(run: JobRun) -> None:
    """Write the reports if the job wants them, and add them to its record. If that fails, there is only a warning."""
    if not run.named.job.report:
        return
    record = run.record
    # From the journals: a command that was stopped or killed does not name its run.
    for each in run.journals().runs.values():
        if each.job != record.job or each.is_copy or not each.began or each.began < record.began:
            continue
        path = job_history.directory(run.cluster, record.job) / f"{record.id}.{each.name}.html"
        argv = (
            "runs",
            "show",
            each.name,
            "--local",
            "--html",
            str(path),
            "--cluster",
            str(run.directory),
            "--output",
            "json",
        )
        try:
            why = run.commands.run(argv, seconds=scaled(_SECONDS)).message
        except ScalerError as e:
            why = e.message
        if why:
            run.say(f"warning: the report of run {each.name} was not written: {why}")
        else:
            run.note(reports=(*run.record.reports, str(path)))
