"""Which version of Kubernetes and etcd has what: queries of one table, for templates and checks.

Source of each fact: the release notes and the sources named in ``versions.yaml``.
"""

from __future__ import annotations

import fnmatch
from functools import cache
from importlib.resources import files
from typing import Literal

import yaml
from pydantic import Field

from scaler.model.base import Value

Unknown = Literal["fatal", "ignored"]
# The C loader is faster: every run reads the table, also runs of Ansible that only render templates.


class VersionRow(Value):
    """The history of a flag, field, feature gate, value or API version; the top of the file explains the keys."""

    since: str = ""
    opened: str = ""
    deprecated: str = ""
    changed: str = ""
    removed: str = ""
    unknown: Unknown | None = None
    instead: str = ""


class ConfigKind(Value):
    """A configuration file of a component: its fields in 1.20, and those that were added or removed since."""

    component: str
    group: str = ""
    unknown: Unknown
    apis: dict[str, VersionRow] = Field(default={})
    base: tuple[str, ...] = ()
    fields: dict[str, VersionRow] = Field(default={})
    not_in: dict[str, tuple[str, ...]] = Field(default={})


class Required(VersionRow):
    """A flag without which a component exits; with ``where``, only if that other flag is set."""

    component: str
    flag: str
    where: str = ""


class Default(Value):
    """The effect of a setting that is not set, from version ``since`` on."""

    component: str
    flag: str
    field: str = ""
    where: str = ""
    cgroup: int | None = None
    since: str
    means: str
    effect: Literal["fatal", "warned", "changed"]
    instead: str = ""


class Kernel(Value):
    """The kernels (``below`` a version) that are too old for a kubelet, or for a ``mode`` of kube-proxy."""

    since: str
    below: str
    cgroup: int | None = None
    mode: str = ""
    effect: Literal["fatal", "warned"]
    why: str


class VersionTable(Value):
    """The whole table."""

    flags: dict[str, dict[str, VersionRow]]
    kinds: dict[str, ConfigKind]
    gates: dict[str, VersionRow]
    values: dict[str, dict[str, dict[str, VersionRow]]]
    required: tuple[Required, ...]
    defaults: tuple[Default, ...]
    containerd_min: dict[str, str]
    containerd_tested: dict[str, str]
    containerd_below: dict[str, str]
    containerd_lines: dict[str, dict[str, str]]
    containerd_killing_under_apparmor: dict[str, str]
    nft_changed: str
    kube_proxy_reading_nft: dict[str, str]
    runc_min_on_cgroup_v2: str
    kernels: tuple[Kernel, ...]
    cgroup_v1: dict[Literal["maintenance", "refused"], str]
    etcd_default: dict[str, str]
    etcd_min: dict[str, str]
    etcd_upgrades_from: dict[str, str]
    containerd_upgrades_to: dict[str, tuple[str, ...]]
    coredns_image: dict[str, str]
    skew: dict[str, int]

    def flag(self, component: str, name: str) -> VersionRow | None:
        """Return the row for ``--name`` of ``component``; exact names are before patterns that match them too."""
        for table in (self.flags.get(component, {}), self.flags["all"] if component != "etcd" else {}):
            for pattern, row in table.items():
                if fnmatch.fnmatchcase(name, pattern):
                    return row
        return None

    def field(self, kind: str, path: str) -> VersionRow | None:
        """Return the row for the field ``path``, or None if the table has none."""
        return self.kinds[kind].fields.get(path) if kind in self.kinds else None


@cache
def facts() -> VersionTable:
    """Return the table, read once."""
    text = files("scaler.model").joinpath("versions.yaml").read_text(encoding="utf-8")
    return VersionTable.model_validate(yaml.load(text, Loader=yaml.CSafeLoader))


Parts = tuple[int, ...]
FIRST, LAST = (1, 20), (1, 37)


def parts(version: str) -> Parts:
    """Return ``version`` ("1.20.2", "v1.20", "1.6.20~ds1") as numbers that compare."""
    numbers = []
    for piece in version.removeprefix("v").split("."):
        digits = ""
        for character in piece:
            if not character.isdigit():
                break
            digits += character
        if not digits:
            break
        numbers.append(int(digits))
    return tuple(numbers)


def minor(version: str) -> Parts:
    """Return major and minor of ``version``."""
    return parts(version)[:2]


def release(version: str) -> str:
    """Return major and minor of ``version`` as text: "1.7" of "1.7.24"."""
    return ".".join(map(str, minor(version)))


def next_minor(version: str) -> str:
    """Return the minor after that of ``version``, as "1.21"."""
    major, number = minor(version)
    return f"{major}.{number + 1}"


def reached(version: str, first: str) -> bool:
    """Return whether the minor of ``version`` is ``first`` or later; False if ``first`` is empty."""
    return bool(first) and minor(version) >= minor(first)


def exists_in(version: str, row: VersionRow | None) -> bool:
    """Return whether ``version`` has the flag, field or other item of ``row``; without a row, all versions have it."""
    return row is None or not ((row.since and not reached(version, row.since)) or reached(version, row.removed))


def has_flag(version: str, component: str, flag: str) -> bool:
    """Return whether ``component`` of ``version`` accepts ``--flag`` (it exits if it does not know a flag)."""
    return exists_in(version, facts().flag(component, flag))


def has_field(version: str, kind: str, field: str) -> bool:
    """Return whether the config ``kind`` of ``version`` has ``field`` (most silently ignore an unknown one)."""
    row = facts().field(kind, field)
    if row is not None:
        return exists_in(version, row)
    parent = field.rpartition(".")[0]
    return knows_field(kind, field) and (not parent or has_field(version, kind, parent))


def needs_gate(version: str, gate: str) -> bool:
    """Return whether ``version`` has the feature gate ``gate``, disabled by default."""
    row = facts().gates[gate]
    return exists_in(version, row) and not reached(version, row.opened)


def knows_field(kind: str, field: str) -> bool:
    """Return whether any version has ``field``; always True for a ``kind`` whose fields the table does not list."""
    row = facts().kinds[kind]
    if not row.base:
        return True
    known = {*row.base, *row.fields}
    if field in known or any(path.startswith(f"{field}.") for path in known):
        return True
    # The keys in a map like evictionHard are free; a field with known subfields accepts no others.
    parent = field.rpartition(".")[0]
    return bool(parent) and not any(path.startswith(f"{parent}.") for path in known) and knows_field(kind, parent)


def newest_row[T](table: dict[str, T], version: str) -> T | None:
    """Return the value of the newest row of ``table`` that is not newer than ``version``."""
    rows = [(parts(row), value) for row, value in table.items() if parts(row) <= minor(version)]
    return max(rows, key=lambda row: row[0])[1] if rows else None


def containerd_bounds(version: str) -> tuple[str | None, str | None]:
    """Return the oldest containerd that works with a kubelet of ``version``, and the first that is too new."""
    below = facts().containerd_below.get(release(version))
    return newest_row(facts().containerd_min, version), below


def containerd_tested(version: str, containerd: str = "") -> str | None:
    """Return the oldest containerd that upstream tests with a kubelet of ``version``: of the same minor, or of any."""
    lines = newest_row(facts().containerd_lines, version) or {}
    return lines.get(release(containerd)) or newest_row(facts().containerd_tested, version)


def refuses_cgroup_v1(version: str) -> bool:
    """Return whether a kubelet of ``version`` refuses cgroup v1 by default (failCgroupV1, release notes of 1.35)."""
    return reached(version, facts().cgroup_v1["refused"])


def supported(version: str) -> bool:
    """Return whether scaler supports Kubernetes ``version``."""
    return FIRST <= minor(version) <= LAST


@cache
def kubelet_may_join(kubelet: str, apiserver: str) -> bool:
    """Return whether the skew policy allows ``kubelet`` with ``apiserver``: never newer, n-2, from 1.28 on n-3."""
    behind = minor(apiserver)[1] - minor(kubelet)[1]
    allowed = newest_row(facts().skew, apiserver) or 0
    return minor(kubelet)[0] == minor(apiserver)[0] and 0 <= behind <= allowed
