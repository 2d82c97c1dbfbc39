"""Check that containerd can pull the sandbox image and the image of the smoke tests."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING

from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check(subject: Subject) -> Iterator[Violation]:
    for pull in subject.facts.pulls:
        if pull.status == HTTPStatus.OK:
            continue
        way = f" through the proxy {pull.proxy} ({pull.source})" if pull.proxy else ""
        variable = "pause_image" if pull.target == subject.cluster.settings.pause_image else "verify_image"
        yield Violation(
            f"containerd cannot pull {pull.target}{way}: {pull.error or f'HTTP status {pull.status}'}",
            f"set {variable} to one that the host can pull, set containerd_proxy or registry_mirrors, or add its "
            "archive to images",
            # The kubelet may have credentials, and a busy registry may answer later.
            warning=pull.status not in {0, HTTPStatus.NOT_FOUND},
        )


CHECK = Check("images", _check, of_nodes=True)
