"""Keep the HTML report of each run that a job started, beside the job's record."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.timeouts import scaled
from scaler.errors import ScalerError
from scaler.jobs import argv
from scaler.jobs import history as job_history
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from scaler.jobs.running.job_run import JobRun

_SECONDS = 60.0


def write(run: JobRun) -> None:
    """Write the reports if the job wants them, and add them to its record. A failure does not fail the job."""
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
            message = f"the report of run {each.name} was not written: {why}"
            fix = f"scaler runs show {each.name} --html {each.name}.html --cluster {run.quoted_directory}"
            run.add_findings(Finding.action("report-not-written", message, fix=fix))
        else:
            run.note(reports=(*run.record.reports, str(path)))
