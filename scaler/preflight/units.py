"""Check that no mask or drop-in on the host keeps a new unit from running as it is written."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check(subject: Subject) -> Iterator[Violation]:
    model, units = subject.model, subject.facts.units
    installed = {*(unit.name for unit in units), *((*model.files, *model.programs) if model else ())}
    packaged = model is None and subject.cluster.settings.runtime_source == "distribution"
    for unit in units:
        if unit.mask:
            runtime = "--runtime " if unit.mask.startswith("/run/") else ""
            yield Violation(f"{unit.name} is masked", f"systemctl unmask {runtime}{unit.name}")
        for each in unit.drop_ins:
            if each.path in installed:
                continue
            remedy = "remove that drop-in, then systemctl daemon-reload"
            if "ExecStart" in each.keys:
                # The distribution's containerd is the operator's to configure.
                own = packaged and unit.name == "containerd.service"
                yield Violation(f"{each.path} replaces the command of {unit.name}", remedy, warning=own)
            elif missing := [name for name in each.missing if name not in installed]:
                # These may exist by the time the unit starts.
                later = all(
                    name.startswith(("/etc/kubernetes/", "/etc/etcd/", "/var/lib/kube", "/run/")) for name in missing
                )
                yield Violation(f"{each.path} makes {unit.name} need {', '.join(missing)}: not found", remedy, later)


CHECK = Check("units", _check)
