"""Create the cluster's CAs in the inventory's ``pki_dir``, or check the existing ones."""

from __future__ import annotations

import base64
import os
from typing import TYPE_CHECKING

from scaler.clients.ansible.templates import render
from scaler.clients.local import git_ignore, user_files
from scaler.clients.local.files import write_atomically
from scaler.errors import InputError
from scaler.host import disk
from scaler.install.credentials import CA_NAMES, must_be_private, read_pair, render_kubeconfig
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Tag
from scaler.pki import bundles
from scaler.pki.certificates import (
    CLIENT,
    CertificateSubject,
    Pair,
    check_ca,
    issue,
    new_ca,
    new_service_account_key,
    public_key,
)

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


def warnings(settings: Settings) -> Iterator[Finding]:
    """Yield a refusal for each file with a CA above the cluster's: what any CA below it issues is accepted, too."""
    for path in (settings.pki_dir / f"{name}.crt" for name in CA_NAMES):
        bundle = user_files.read_pem(path) if path.is_file() else b""
        own = bundles.own_cas(bundle)
        if above := [each.subject.rfc4514_string() for each in bundles.certificates(bundle) if each not in own]:
            yield Finding.loss(
                "ca-chain",
                f"the file has a chain: the cluster would also accept client certificates of {' and '.join(above)} "
                "and of every CA below",
                fix="keep only the certificate of the cluster's own CA in that file",
                subject=str(path),
            )


class CreatePki(NoUndo):
    """Ensure that ``pki_dir`` has CAs, service-account keys and encryption key, and that an admin kubeconfig exists."""

    name = "pki_made"
    title = "Create the cluster's CAs"
    phase = "Create"
    words = "CAs and keys"
    tags = (Tag.ACTS_ELSEWHERE,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [
            f"Create the CAs, service-account keys and encryption key that are missing in {settings.pki_dir}.",
            f"Write an administrator's kubeconfig to {settings.admin_kubeconfig}.",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Create missing files; refuse invalid ones."""
        del hosts
        settings, now = context.cluster.settings, context.clock.now()
        pki = settings.pki_dir
        git_ignore.ignore_credentials(context.cluster)
        disk.make_directories(pki, 0o700)
        for name in CA_NAMES:
            if not (pki / f"{name}.crt").exists() and not (pki / f"{name}.key").exists():
                _begin_pair(pki, f"{name}.crt", f"{name}.key", new_ca(f"{context.cluster.name}-{name}", now))
            _finish_pair(pki, f"{name}.crt")
            for file in (f"{name}.crt", f"{name}.key"):
                _must_exist(pki / file)
            must_be_private(pki / f"{name}.key")
            check_ca(str(pki / name), read_pair(pki, name), now)
        if not (pki / "sa.key").exists() and not (pki / "sa.pub").exists():
            _begin_pair(pki, "sa.pub", "sa.key", new_service_account_key())
        _finish_pair(pki, "sa.pub")
        _must_exist(pki / "sa.key")
        if not (pki / "sa.pub").exists():
            # The public key can be derived again.
            write_atomically(pki / "sa.pub", public_key(user_files.read_pem(pki / "sa.key")))
        if not (pki / "encryption.yaml").exists():
            text = render("kube-apiserver/encryption.yaml.j2", secret=base64.b64encode(os.urandom(32)).decode())
            write_atomically(pki / "encryption.yaml", text.encode(), mode=0o600)
        if not settings.admin_kubeconfig.exists():
            admin = issue(read_pair(pki, "ca"), CertificateSubject("scaler-admin", "system:masters"), [CLIENT], now)
            server = f"https://{settings.api_endpoint}"
            write_atomically(
                settings.admin_kubeconfig, render_kubeconfig(context.cluster, "admin", admin, server), mode=0o600
            )
        return {}


def _must_exist(path: Path) -> None:
    """Refuse a CA that lacks its certificate or its key: a new one would belong to a different CA."""
    if not path.is_file():
        raise InputError(f"{path} is missing", hint="restore it from a backup; it cannot be created again")


def _begin_pair(directory: Path, public: str, private: str, pair: Pair) -> None:
    """Stage the public part before the key is written, so that no interruption leaves a key alone."""
    write_atomically(directory / f"{public}{disk.STAGED}", pair.certificate)
    write_atomically(directory / private, pair.key, mode=0o600)


def _finish_pair(directory: Path, public: str) -> None:
    staged = directory / f"{public}{disk.STAGED}"
    if staged.exists() and not (directory / public).exists():
        disk.move(staged, directory / public)


CREATE_PKI = CreatePki()
