"""Run a command once as a service would: with its user and its environment, and under systemd in its sandbox."""

from __future__ import annotations

import os
import pwd
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import platformdirs

from scaler.clients.local import units
from scaler.clients.local.process import Completed, ProcessError
from scaler.clients.timeouts import scaled
from scaler.host.unit_files import ParsedUnit, parse_unit

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

_RUNTIME = Path("/run/systemd/system")
_SECONDS = 100
# systemd's own exit statuses, for a service that it could not start.
FIRST_OF_SYSTEMD = 200
NOT_EXECUTED = 203
# These would run something else, or disturb the real service.
_LEFT_OUT = ("Exec", "Timeout", "Restart", "Standard", "Type", "RemainAfterExit", "RuntimeDirectory", "RemoveIPC")


def with_drop_ins(path: Path, text: str) -> ParsedUnit:
    """Return the section [Service] of the unit ``path`` with this ``text``, and of its drop-ins. Raises OSError."""
    prefixes = [path.stem[: index + 1] for index, letter in enumerate(path.stem) if letter == "-"]
    names = ["service", *(f"{prefix}.service" for prefix in prefixes), path.name]
    vendors = [Path("/usr/lib/systemd/system"), _RUNTIME] if path.parent == units.SYSTEM else []
    # Of files with the same name, the last one counts.
    drop_ins: dict[str, Path] = {}
    for directory in (*vendors, path.parent):
        for name in names:
            drop_ins |= {file.name: file for file in (directory / f"{name}.d").glob("*.conf")}
    texts = [drop_ins[name].read_text(encoding="utf-8-sig", errors="replace") for name in sorted(drop_ins)]
    return parse_unit(text, *texts).section("Service")


def settings(service: ParsedUnit) -> Iterator[str]:
    """Yield the lines of ``service`` that decide what its command can do."""
    for directive in service.directives:
        if directive.key in {"ReadWritePaths", "BindPaths"} and directive.value:
            # The installation may not have created them yet.
            optional = (units.word(f"-{word.text.lstrip('-')}".replace("%%", "%")) for word in directive.words())
            has_specifier = "%" in directive.value.replace("%%", "")
            yield f"{directive.key}={directive.value if has_specifier else ' '.join(optional)}"
        elif not directive.key.startswith(_LEFT_OUT):
            yield f"{directive.key}={directive.value}"


def user_of(service: ParsedUnit) -> pwd.struct_passwd:
    """Return the user of ``service``; raises KeyError if this machine has no such user."""
    user = service.value("User") or str(os.getuid())
    return pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)


def environment(service: ParsedUnit) -> dict[str, str]:
    """Return the variables of ``service``, without those in files that this user cannot read."""
    user = user_of(service)
    variables = {"HOME": user.pw_dir, "USER": user.pw_name, "LOGNAME": user.pw_name, "PATH": units.DEFAULT_PATH}
    for name, value in service.environment(_read).items():
        # Only the unit itself has specifiers.
        variables[name] = value.text if value.path else value.text.replace("%%", "%")
    return variables


def _read(path: str) -> str:
    with suppress(OSError):
        return Path(path).read_text(encoding="utf-8", errors="replace")
    return ""


def can_use(manager: units.SystemdManager) -> bool:
    """Return whether this systemd runs, and lets the present user start a service."""
    if manager.user:
        return (_runtime_directory(manager).parent / "private").exists()
    return os.access(_RUNTIME, os.W_OK) and Path("/run/systemd/private").exists()


def _runtime_directory(manager: units.SystemdManager) -> Path:
    return platformdirs.user_runtime_path("systemd/user") if manager.user else _RUNTIME


def run_in_systemd(service: ParsedUnit, argv: Sequence[str], manager: units.SystemdManager) -> Completed:
    """Run ``argv`` in a temporary unit with the settings of ``service``; ``err`` is the message of systemctl."""
    # Without a dash, the name matches no drop-in.
    unit = _runtime_directory(manager) / f"scaler_check_{os.getpid()}.service"
    output = unit.with_suffix(".out")
    lines = [
        "[Service]",
        *settings(service),
        "Type=oneshot",
        f"ExecStart={' '.join(map(units.argument, argv))}",
        f"TimeoutStartSec={int(scaled(_SECONDS))}",
        f"StandardOutput=file:{output}",
        "StandardError=inherit",
    ]
    try:
        unit.parent.mkdir(exist_ok=True)
        output.touch(mode=0o600)
        # A drop-in may have credentials.
        unit.touch(mode=0o600)
        unit.write_text("\n".join([*lines, ""]), encoding="utf-8")
        return manager.run_once(unit.name)._replace(out=output.read_text(encoding="utf-8", errors="replace"))
    finally:
        unit.unlink(missing_ok=True)
        output.unlink(missing_ok=True)


def run_directly(service: ParsedUnit, argv: Sequence[str]) -> Completed:
    """Run ``argv`` with the user and the variables of ``service``. Raises ProcessError if it times out."""
    user = user_of(service)
    is_other = user.pw_uid != os.getuid()
    try:
        done = subprocess.run(
            argv,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=scaled(_SECONDS),
            check=False,
            env=environment(service),
            cwd="/",
            start_new_session=True,
            user=user.pw_uid if is_other else None,
            group=user.pw_gid if is_other else None,
            extra_groups=os.getgrouplist(user.pw_name, user.pw_gid) if is_other else None,
        )
    except subprocess.TimeoutExpired as e:
        raise ProcessError(argv, "timed out") from e
    except OSError as e:
        return Completed(NOT_EXECUTED, "", str(e.strerror))
    return Completed(done.returncode, done.stdout, done.stderr)
