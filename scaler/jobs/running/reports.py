"""Keep the HTML report of each run that a job started, beside the job's record."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.timeouts import scaled
from scaler.jobs import argv
from scaler.jobs import history as job_history

if TYPE_CHECKING:
    from scaler.jobs.running.job_run import JobRun

_SECONDS = 60.0


def write(run: JobRun) -> None:
    """Write the reports if the job wants them, and add them to its record. If that fails, there is only a warning."""
    if not run.named.job.report:
        return
    record = run.record
    for each in run.runs_since(record.began):
        path = job_history.directory(run.cluster, record.job) / f"{record.id}.{each.name}.html"
        try:
            why = run.commands.run(
                argv.report(each.name, str(run.directory), str(path)), seconds=scaled(_SECONDS)
            ).message
        except ScalerError as e:
            why = e.message
        if why:
            run.say(f"warning: the report of run {each.name} was not written: {why}")
        else:
            run.note(reports=(*run.record.reports, str(path)))
