"""Refuse another CA, other names in certificates, and an encryption configuration that cannot read stored objects."""

from __future__ import annotations

from typing import TYPE_CHECKING

from cryptography.x509 import SubjectKeyIdentifier
from pydantic import ValidationError

from scaler.clients.ansible_reader.client import VaultError
from scaler.clients.local import safe_yaml, user_files
from scaler.errors import InputError
from scaler.install.credentials import extra_sans_by_path
from scaler.maintenance.settings.compare import fixed
from scaler.maintenance.settings.compare.installation import moved_endpoint
from scaler.maintenance.settings.compare.values import EffectiveValues
from scaler.pki import bundles, names
from scaler.pki.encryption import EncryptionConfiguration

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.maintenance.settings.compare.files import HostFiles
    from scaler.model.findings import Finding

_PKI = "/etc/kubernetes/pki"
# The name in pki_dir of each file that all hosts of the control plane share, by its path on them.
_SHARED = {f"{_PKI}/{name}": name for name in ("ca.crt", "etcd-ca.crt", "front-proxy-ca.crt", "sa.pub")}
_SHARED["/etc/etcd/pki/ca.crt"] = "etcd-ca.crt"


def other_cas(files: HostFiles) -> Iterator[Finding]:
    """Yield a refusal if a new host of the control plane would get other CAs or keys; a renewed CA is the same."""
    for path, name in _SHARED.items():
        found = files.installed.files.get(path)
        if found is None or not found.text:
            continue
        given = files.wanted.get(path)
        source = (given and given.source) or files.cluster.settings.pki_dir / name
        try:
            wanted = user_files.read_pem(source).decode(errors="replace")
        except OSError, VaultError:
            # The user of a job may not be allowed to read pki_dir.
            continue
        if _keys(wanted) == _keys(found.text):
            continue
        if path not in files.changes and (found.edited or bundles.same_cluster(wanted, found.text)):
            files.conflicts.append(f"{path} differs from {source}, and apply rotates no CAs or keys; make them equal")
        else:
            message = f"{source} differs from {path}: the cluster's CAs and the key of its tokens cannot change"
            yield fixed.refusal(message, f"restore {source} from a backup, or from the host")
    for path in (f"{_PKI}/ca.key", f"{_PKI}/sa.key"):
        if path in files.changes and files.has_other_content(path):
            yield fixed.refusal(f"{path} cannot change: the cluster's certificates or tokens are signed with it")


def _keys(pem: str) -> set[object]:
    """Return what identifies the CAs in ``pem``, or the lines of a public key."""
    keys: set[object] = {SubjectKeyIdentifier.from_public_key(ca.public_key()) for ca in bundles.certificates(pem)}
    return keys or set(pem.split())


def missing_names(files: HostFiles) -> Iterator[Finding]:
    """Yield a refusal for each serving certificate that lacks a name of the inventory."""
    settings = files.cluster.settings
    for path, wanted in extra_sans_by_path(settings).items():
        certificates = bundles.certificates(files.new_texts.get(path, ""))
        if not certificates:
            continue
        pem = bundles.as_pem(certificates[0])
        if path.startswith(_PKI) and names.missing(pem, [settings.api_host]):
            yield moved_endpoint(settings, f"{path} lacks that name")
        if lacking := names.missing(pem, wanted):
            group = files.cluster.masters if path.startswith(_PKI) else files.cluster.etcd
            yield fixed.refusal(
                f"{path} lacks {', '.join(lacking)}, and apply issues no certificates",
                f"run: scaler certs renew --all {' '.join(host.name for host in group)}",
            )


def unsafe_encryption(files: HostFiles, masters: Sequence[HostFiles]) -> Iterator[Finding]:
    """Yield a refusal unless the master keeps all its keys, and all ``masters`` can already read what it will write."""
    path, new_text = _encryption_file(files, files.new_texts)
    if (path, new_text) == _encryption_file(files, files.old_texts):
        return
    old = _encryption(files, files.old_texts)
    new = _encryption(files, files.new_texts)
    if new is None or old is None:
        yield fixed.refusal(
            f"the keys of {path or 'the API server'} cannot be compared with the present ones",
            "give both as a valid EncryptionConfiguration, in pki_dir/encryption.yaml or in kube_apiserver_files",
        )
        return
    if lost := new.lacking_keys(old):
        yield fixed.refusal(
            f"the new encryption configuration lacks {', '.join(lost)}, so stored objects may become unreadable",
            "keep every provider and key, with its secret, behind the new ones",
        )
        return
    is_in_use = False
    for master in masters:
        present = _encryption(master, master.old_texts)
        is_in_use |= present is not None and present.writes_like(new)
        if present and (unknown := present.lacking_keys(new, only_first=True)):
            yield fixed.refusal(
                f"the API server would write with {', '.join(unknown)}, which {master.host.name} cannot read yet",
                "add the new key or provider in the second place and run scaler apply; then move it to the first place",
            )
            return
    # An unfinished API server may still run with its previous keys, or get them back.
    verified = {master.host.name for master in masters if "apiserver" not in master.installed.unfinished}
    unverified = [host.name for host in files.cluster.masters if host.name not in verified]
    if unverified and not is_in_use:
        yield fixed.refusal(
            f"the API server would write with another key, which {', '.join(unverified)} may be unable to read",
            "keep the new key in the second place until apply has succeeded on all masters",
        )


def _encryption_file(files: HostFiles, texts: Mapping[str, str]) -> tuple[str, str]:
    values = EffectiveValues.of_unit(files.installed.unit("kube-apiserver", texts))
    path = values.first("--encryption-provider-config")
    return path, texts.get(path, "")


def _encryption(files: HostFiles, texts: Mapping[str, str]) -> EncryptionConfiguration | None:
    path, text = _encryption_file(files, texts)
    try:
        return EncryptionConfiguration.model_validate(safe_yaml.load(path, text) if path else {})
    except InputError, ValidationError:
        # The error may quote a key.
        return None
