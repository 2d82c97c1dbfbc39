"""Find the hosts that must boot before preflight, and replace those that did not with other hosts on standby."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.errors import UnreachableError
from scaler.preflight import Finding
from scaler.steps.power.standby import UNUSABLE

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.run import Outcome
    from scaler.model.power import PowerReading
    from scaler.plan.plan import Plan


def with_power(findings: Sequence[Finding], readings: Mapping[str, PowerReading]) -> tuple[list[Finding], set[str]]:
    """Return the ``findings`` of preflight with those of BMCs, and the hosts that are on and may still be booting."""
    silent = {each.host for each in findings if each.check == UnreachableError.kind}
    booting = {name for name, reading in readings.items() if reading.state == "on" and name in silent}
    result = [each for each in findings if each.host not in booting]
    for name, reading in readings.items():
        if name in booting:
            why = "it is on, but SSH does not answer; scaler waits for it to boot, then runs preflight"
            result.append(Finding(check="power", host=name, message=why, warning=True))
        elif reading.why:
            fails = name in silent
            result.append(
                Finding(check="power", host=name, message=reading.why, remedy=reading.next, warning=not fails)
            )
    return result, booting


def unusable(outcome: Outcome | None) -> list[str]:
    """Return the hosts of a run that did not boot, or failed preflight afterwards."""
    return list(outcome.measures.get(UNUSABLE, ())) if outcome else []


def combine(plan: Plan, outcome: Outcome, more: Plan, later: Outcome) -> tuple[Plan, Outcome]:
    """Return two runs as one: the hosts of ``more`` have replaced as many of the unusable ones of ``plan``."""
    replaced = dict(zip(unusable(outcome), (host.name for host in more.hosts), strict=False))
    notes = [f"{old} is replaced by {new}: {outcome.failed[old]}" for old, new in replaced.items()]
    sizing = plan.sizing and plan.sizing.model_copy(
        update={"passed_over": plan.sizing.passed_over | {old: outcome.failed[old] for old in replaced}}
    )
    whole = plan.model_copy(
        update={"hosts": (*plan.hosts, *more.hosts), "steps": (*plan.steps, *more.steps), "sizing": sizing}
    )
    return whole, replace(
        later,
        succeeded=(*outcome.succeeded, *later.succeeded),
        failed={name: why for name, why in outcome.failed.items() if name not in replaced} | later.failed,
        left=outcome.left | later.left,
        later=outcome.later | later.later,
        warnings=(*outcome.warnings, *notes, *later.warnings),
        seconds={s: outcome.seconds.get(s, 0) + later.seconds.get(s, 0) for s in outcome.seconds | later.seconds},
    )
