"""How the machine of a host is switched on and off, and its power state."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Literal
from urllib.parse import SplitResult, urlsplit

from pydantic import BeforeValidator, Field, SecretStr, model_validator

from scaler.model.base import Value
from scaler.model.durations import Seconds
from scaler.model.hooks import Arguments

PowerState = Literal["on", "off"]


def _on_or_off(value: object) -> object:
    """Return a boolean as the word that YAML has read it from."""
    return ("on" if value else "off") if isinstance(value, bool) else value


class Power(Value):
    """The power settings of a host, named like its variables; ``power_timeout`` is for a boot, and for a shutdown."""

    power: Literal["redfish", "ipmi", "command"]
    power_address: str = Field(default="", pattern=r"^[!-~]*$")
    power_user: str = Field(default="", pattern=r"^[^\x00]*$")
    power_password: SecretStr = SecretStr("")
    power_command: Arguments = ()
    power_ipmi_options: Arguments = ()
    power_ca: Path | None = None
    power_insecure: bool = False
    power_timeout: Seconds = Field(default=600, ge=1)
    standby_power: Annotated[PowerState, BeforeValidator(_on_or_off)] = "on"

    @property
    def url(self) -> SplitResult:
        """The address of the BMC in its parts."""
        scheme = "" if "://" in self.power_address else "ipmi://" if self.power == "ipmi" else "https://"
        return urlsplit(scheme + self.power_address.rstrip("/"))

    @model_validator(mode="after")
    def _is_complete(self) -> Power:
        needed = ("power_command",) if self.power == "command" else ("power_address", "power_user", "power_password")
        if missing := [name for name in needed if not getattr(self, name)]:
            raise ValueError(f"power {self.power} needs {', '.join(missing)}")
        if any(option.startswith("-P") for option in self.power_ipmi_options):
            raise ValueError("power_ipmi_options has -P, which shows the password to all users: use power_password")
        if self.power != "command" and not self._has_address():
            form = "HOST or HOST:PORT" if self.power == "ipmi" else "HOST or a URL, without a user or password"
            raise ValueError(f"power_address is not {form}; an IPv6 address needs brackets")
        return self

    def _has_address(self) -> bool:
        try:
            url = self.url
            fits = (url.scheme, url.path) == ("ipmi", "") if self.power == "ipmi" else url.scheme in {"http", "https"}
            return fits and bool(url.hostname) and url.port != 0 and "@" not in self.power_address
        except ValueError:
            return False


class PowerReading(Value):
    """The power state of a host; ``why`` it is unknown, with what to do ``next``."""

    state: PowerState | Literal["unknown"]
    why: str = ""
    next: str = ""
