"""The model of ``versions.yaml``: since when and until when flags, fields and others exist, and what replaces them."""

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
_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


class Row(Value):
    """The history of a flag, field, feature gate, value or API version; the top of the file explains the keys."""

    since: str = ""
    opened: str = ""
    deprecated: str = ""
    changed: str = ""
    removed: str = ""
    unknown: Unknown | None = None
    instead: str = ""


class Kind(Value):
    """A configuration file of a component: its fields in 1.20, and those that were added or removed since."""

    component: str
    group: str = ""
    unknown: Unknown
    apis: dict[str, Row] = Field(default={})
    base: tuple[str, ...] = ()
    fields: dict[str, Row] = Field(default={})
    not_in: dict[str, tuple[str, ...]] = Field(default={})


class Required(Row):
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


class Facts(Value):
    """The whole table."""

    flags: dict[str, dict[str, Row]]
    kinds: dict[str, Kind]
    gates: dict[str, Row]
    values: dict[str, dict[str, dict[str, Row]]]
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
    coredns_image: dict[str, str]
    skew: dict[str, int]

    def flag(self, component: str, name: str) -> Row | None:
        """Return the row for ``--name`` of ``component``; exact names are before patterns that match them too."""
        for table in (self.flags.get(component, {}), self.flags["all"] if component != "etcd" else {}):
            for pattern, row in table.items():
                if fnmatch.fnmatchcase(name, pattern):
                    return row
        return None

    def field(self, kind: str, path: str) -> Row | None:
        """Return the row for the field ``path``, or None if the table has none."""
        return self.kinds[kind].fields.get(path) if kind in self.kinds else None


@cache
def facts() -> Facts:
    """Return the table, read once."""
    text = files("scaler.model").joinpath("versions.yaml").read_text(encoding="utf-8")
    return Facts.model_validate(yaml.load(text, Loader=_LOADER))  # noqa: S506 - both loaders are safe
