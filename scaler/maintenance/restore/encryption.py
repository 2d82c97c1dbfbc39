"""Check in the plan that each API server has the keys of the restored data."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import ValidationError

from scaler.clients.local import safe_yaml, user_files
from scaler.clients.ssh import host_files
from scaler.errors import InputError
from scaler.model.findings import Finding, refuse
from scaler.pki.encryption import IDENTITY, EncryptionConfiguration

if TYPE_CHECKING:
    from scaler.maintenance.restore.survey import HostState, HostSurvey
    from scaler.model.etcd_data import DataSummary, Encryption, Restore
    from scaler.session.session import Session

_FLAG = "--encryption-provider-config"


def check_keys(session: Session, found: HostSurvey, restore: Restore, data: DataSummary) -> list[Finding]:
    """Refuse a master that cannot read Secrets or ConfigMaps, and so would not get ready; report other objects."""
    warnings = []
    # The other masters have served a survivor's data before.
    names = [name for name in restore.masters if restore.snapshot or name in restore.rebuilt]
    for name in names:
        where, configuration = _read(session, found.states[name], rebuilt=name in restore.rebuilt)
        if configuration is None:
            message = f"its encryption keys are not checked beforehand, since {where} cannot be read"
            warnings.append(Finding.impact("encryption-keys-unchecked", message, subject=name))
            continue
        for stored in data.encryptions:
            if configuration.can_read(stored):
                continue
            message = f"it cannot read the restored {stored.resource or 'objects'} {_how(stored)}"
            fix = f"{_remedy(stored)} to {where}, and on the other masters"
            unreadable = Finding.unmet("encryption-key-missing", message, fix=fix, subject=name)
            if stored.resource:
                refuse([unreadable])
            warnings.append(unreadable)
    return warnings


def _read(session: Session, master: HostState, *, rebuilt: bool) -> tuple[str, EncryptionConfiguration | None]:
    """Return where the configuration of a master is, and its content if that can be read."""
    path = master.installed.encryption_config
    try:
        if rebuilt:
            local = session.cluster.settings.pki_dir / "encryption.yaml"
            path = str(local)
            content = safe_yaml.load(local, user_files.read_text(local))
        elif path is None:
            return "the command line of its API server", None
        elif not path:
            return f"a new file for {_FLAG}", EncryptionConfiguration()
        else:
            text = host_files.read(session.ssh, master.host, path).encode("latin-1").decode(errors="replace")
            content = safe_yaml.load(path, text)
        return path, EncryptionConfiguration.model_validate(content)
    except InputError, ValidationError:
        # The error may quote a key.
        return str(path), None


def _how(stored: Encryption) -> str:
    if stored.provider == IDENTITY:
        return "that are not encrypted"
    return f"that are encrypted with the {stored.provider} key {stored.key}"


def _remedy(stored: Encryption) -> str:
    if stored.provider == IDENTITY:
        return "add 'identity: {}' as the last provider"
    return f"add {stored.key}, with the secret that it had at the time of the data,"
