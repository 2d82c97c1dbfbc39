"""Refuse settings with which one API server would reject the service account tokens of another."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.maintenance.settings.compare import fixed
from scaler.maintenance.settings.compare.values import EffectiveValues
from scaler.model.redaction.forms import redact

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.maintenance.settings.compare.files import HostFiles
    from scaler.model.findings import Finding

_ISSUER = "--service-account-issuer"
_INVALID = "the tokens of running pods would become invalid"
_OWN_KEY = "/etc/kubernetes/pki/sa.key"
_OWN_PUBLIC_KEY = "/etc/kubernetes/pki/sa.pub"


class _TokenSettings(NamedTuple):
    """An API server accepts all its ``issuers``, and signs as the first. A token needs one of the ``audiences``."""

    issuers: list[str]
    audiences: list[str]
    signing_key: str
    public_keys: list[str]


def _settings(files: HostFiles, texts: Mapping[str, str]) -> _TokenSettings:
    values = EffectiveValues.of_unit(files.installed.unit("kube-apiserver", texts))
    return _TokenSettings(
        issuers=values.first(_ISSUER).split(","),
        audiences=values.first("--api-audiences", _ISSUER).split(","),
        signing_key=values.first("--service-account-signing-key-file"),
        public_keys=values.first("--service-account-key-file").split(","),
    )


def refusals(files: HostFiles, masters: Sequence[HostFiles]) -> Iterator[Finding]:
    """Yield why the master must not get its new issuers, audiences or keys; ``masters`` are all that were read."""
    present = {master.host.name: _settings(master, master.old_texts | master.before_edits) for master in masters}
    old = present[files.host.name]
    new = _settings(files, files.new_texts | files.wanted_edits)
    yield from _replaced_keys(files, old)
    last_verified = [_settings(master, master.old_texts | master.installed.previous) for master in masters]
    if lost := list(_lost_values(old, new, [*present.values(), *last_verified])):
        yield from lost
        return
    signer = new.issuers[0]
    if any(settings.issuers[0] == signer for settings in present.values()):
        return
    if rejecting := [name for name, settings in present.items() if signer not in settings.issuers]:
        yield fixed.refusal(
            redact(
                f"the API server would sign tokens as the issuer {signer}, which {rejecting[0]} does not accept yet"
            ),
            "add the new issuer in the second place and run scaler apply; then move it to the first place",
        )
        return
    # An unfinished API server may still run with its previous issuers, or get them back.
    verified = {
        master.host.name for master in masters if master is files or "apiserver" not in master.installed.unfinished
    }
    if unverified := ", ".join(host.name for host in files.cluster.masters if host.name not in verified):
        yield fixed.refusal(
            redact(f"the API server would sign tokens as the issuer {signer}, which {unverified} may not accept"),
            "keep that issuer in the second place until apply has succeeded on all masters",
        )


def _lost_values(old: _TokenSettings, new: _TokenSettings, masters: Sequence[_TokenSettings]) -> Iterator[Finding]:
    """Yield a refusal for each removed value that tokens may need; one that some master lacks can be rolled back."""
    issuers = set(old.issuers)
    audiences = set(old.audiences)
    for master in masters:
        issuers.intersection_update(master.issuers)
        audiences.intersection_update(master.audiences)
    issuers.update(master.issuers[0] for master in masters if master.issuers[0] in old.issuers)
    if lost := ", ".join(sorted(issuers.difference(new.issuers))):
        message = f"the service account issuer {lost} cannot be removed: {_INVALID}"
        yield fixed.refusal(redact(message), "keep it in the list service-account-issuer of kube_apiserver_extra_args")
    elif lost := ", ".join(sorted(audiences.difference(new.audiences))):
        message = f"the audience {lost} cannot be removed: {_INVALID}"
        yield fixed.refusal(redact(message), "keep it in api-audiences, whose default is the issuers")


def _replaced_keys(files: HostFiles, old: _TokenSettings) -> Iterator[Finding]:
    """Yield a refusal for a key in the user's own files that changes under the same path."""
    written = [path for path in files.changes if path in files.wanted and path in files.installed.files]
    if old.signing_key in written and files.has_other_content(old.signing_key):
        yield fixed.refusal(f"{old.signing_key} cannot change: service account tokens are signed with it")
    if old.signing_key == _OWN_KEY and _OWN_PUBLIC_KEY in old.public_keys:
        return
    for path in old.public_keys:
        if path in written and not set(files.old_texts.get(path, "").split()) <= set(files.new_texts[path].split()):
            yield fixed.refusal(f"{path} cannot lose a key: {_INVALID}", "keep the present keys beside the new one")
