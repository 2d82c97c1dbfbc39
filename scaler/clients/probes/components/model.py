"""Define a component with the settings of its unit and files, each with the file and line that it comes from."""

from __future__ import annotations

from typing import Literal

from pydantic import Field

from scaler.model.base import Value


class Text(Value):
    """A file of a host, and its content."""

    path: str
    text: str


class Location(Value):
    """A line of a file; 0 if no line in particular is meant."""

    file: str
    line: int = 0

    def __str__(self) -> str:
        return f"{self.file}:{self.line}" if self.line else self.file


class Setting(Value):
    """A flag, a configuration field or an environment variable; ``name`` has no leading dashes."""

    name: str
    value: str = ""
    source: Literal["flag", "field", "variable"] = "flag"
    place: Location

    @property
    def display_name(self) -> str:
        """Return the setting's name as it is written on a command line or in a file."""
        return f"--{self.name}" if self.source == "flag" else self.name

    @property
    def items(self) -> tuple[str, ...]:
        """Return the items of the value, which may be a list."""
        return tuple(item.strip() for item in self.value.split(","))


class ConfigFile(Value):
    """A configuration file: its kind, the group and version of its API, and its fields."""

    place: Location
    kind: str = ""
    group: str = ""
    api: Setting | None = None
    fields: tuple[Setting, ...] = ()
    error: str = ""


class Component(Value):
    """One component of one host.

    ``version`` is the version of the binary that a restart would run, ``running`` the version of the running process.
    ``api`` is the server in the kubeconfig of a kubelet or kube-proxy.
    """

    name: str
    version: str = ""
    running: str = ""
    place: Location
    flags: tuple[Setting, ...] = ()
    files: tuple[ConfigFile, ...] = ()
    api: Setting | None = None

    @property
    def settings(self) -> tuple[Setting, ...]:
        """Return all flags and fields."""
        return (*self.flags, *(field for file in self.files for field in file.fields))

    def flag(self, name: str) -> Setting | None:
        """Return the effective flag of this name, which is the last one."""
        return next((flag for flag in reversed(self.flags) if flag.source == "flag" and flag.name == name), None)

    def value(self, flag: str, field: str = "") -> Setting | None:
        """Return a setting that may be a flag or a field; the flag takes precedence."""
        named = [each for file in self.files for each in file.fields if field and each.name == field]
        return self.flag(flag) or (named[-1] if named else None)

    def etcd_setting(self, name: str) -> Setting | None:
        """Return a setting of etcd, which ignores its flags and variables if it has a configuration file."""
        given = [each for file in self.files for each in file.fields] if self.files else self.flags
        named = [each for each in given if each.name == name]
        return next((each for each in reversed(named) if each.source != "variable"), named[-1] if named else None)


class HostProperties(Value):
    """Properties of the host that decide whether a component starts.

    ``serving``: the kubelet has a serving certificate that it requested from the cluster; None if unknown.
    ``serving_ended``: the day on which that certificate expired. ``serving_request``: a CSR for a serving certificate
    that waits for approval.
    """

    cgroup: int = 2
    serving: bool | None = None
    serving_ended: str = ""
    serving_request: str = ""
    kernel: str = ""
    containerd: str = ""
    runc: str = ""
    # Flags of cri-dockerd, or of the kubelet, with their defaults; only on a host where Docker runs.
    dockershim: dict[str, str] = Field(default={})
