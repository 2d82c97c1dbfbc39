"""Explain why the cluster refuses a test object, and name the setting that helps."""

from __future__ import annotations

import re
import textwrap

from scaler import assets
from scaler.errors import ScalerError

NAMESPACE = "test namespace"
# What kubectl puts around the server's message.
_FRAME = re.compile(
    r"^(kubectl \S+( \S+)?: )?(Error from server( \(\w+\))?: )?(error when creating \S+: )?"
    r"|; if you choose to ignore these errors.*"
)
# A dry run has passed admission if it ends so, or cannot show more.
_NO_REFUSAL = ("Warning: ", "(AlreadyExists)", "does not support dry run")
# Policies explain themselves in their own words, so this only chooses the advice.
_SETTINGS = {
    r"label": "labels",
    r"annotation": "annotations",
    r"tolerat": "tolerations",
    r"quota|limit|resources|cpu|memory": "container.resources",
    r"runas|fsgroup|seccomp|selinux|apparmor|\b[ug]id\b": "spec.securityContext, container.securityContext",
    r"priority": "spec.priorityClassName",
    r"service ?account": "spec.serviceAccountName",
    r"pull ?secret": "spec.imagePullSecrets",
    r"pull ?policy": "container.imagePullPolicy",
    r"runtime ?class": "spec.runtimeClassName",
}
_WEBHOOK = "failed calling webhook"
_MOST_CHARACTERS = 800


class RefusedError(ScalerError):
    """The cluster refuses test objects; ``why`` is the server's message."""

    def __init__(self, what: str, why: str) -> None:
        hint = f"{_advice(what, why)}; see {assets.page('reference/test-pods.md')}"
        super().__init__(f"the {what} cannot be created: {why}", hint=hint)
        self.why = why
        self.webhook_is_down = _WEBHOOK in why


def reason(message: str) -> str:
    """Return the server's message in an error of kubectl, as one line; empty if it has refused nothing."""
    lines = [line for line in message.splitlines() if not any(sign in line for sign in _NO_REFUSAL)]
    text = " ".join(dict.fromkeys(_FRAME.sub("", line) for line in lines))
    return textwrap.shorten(text, _MOST_CHARACTERS, placeholder=" …")


def _advice(what: str, why: str) -> str:
    elsewhere = "verify_pods.namespace to a namespace that admits them"
    if what == NAMESPACE:
        return (
            "in the inventory, set verify_pods.namespace to an existing namespace, or what the cluster requires in "
            "verify_pods.namespace_labels or verify_pods.namespace_annotations"
        )
    if _WEBHOOK in why:
        return "see whether the webhook's pods run, and its Service has endpoints"
    found = [names for words, names in _SETTINGS.items() if re.search(words, why, re.IGNORECASE)]
    settings = [f"verify_pods.{name}" for names in found for name in names.split(", ")]
    settings += ["verify_image"] if re.search(r"image\b|images\b|registr|\brepo", why, re.IGNORECASE) else []
    known = " or ".join(settings) or "verify_pods (labels, annotations, tolerations, spec, container)"
    return f"in the inventory, set what the cluster requires in {known}, or set {elsewhere}"
