"""The variable ``verify_pods``: what a site's admission policies require of scaler's test pods."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import AfterValidator, BeforeValidator, Field, JsonValue, ValidationInfo, field_validator, model_validator

from scaler.model.base import Value
from scaler.model.machine_pools import Key, LabelValue
from scaler.model.names import NodeName, number_as_text

# The namespaces that scaler creates for one run, and deletes.
NAMESPACE_PREFIX = "scaler-verify-"
RUN_LABEL = "scaler.dev/run"
# What the checks depend on.
_RESERVED = {
    "labels": {"app", "part", "number", RUN_LABEL},
    "namespace_labels": {"app", "kubernetes.io/metadata.name"},
    "spec": {"affinity", "containers", "hostNetwork", "hostPID", "nodeName", "tolerations", "volumes"},
    "container": {"args", "command", "image", "name", "volumeMounts"},
}


def _namespace(name: str) -> str:
    if "." in name:
        raise ValueError("is not a namespace's name: it has a '.'")
    if name.startswith(NAMESPACE_PREFIX):
        raise ValueError(f"begins with {NAMESPACE_PREFIX}, like the namespaces that scaler deletes")
    return name


_Labels = dict[Key, Annotated[LabelValue, BeforeValidator(number_as_text)]]
_Annotations = dict[Key, Annotated[str, BeforeValidator(number_as_text)]]


class VerifyToleration(Value):
    """A toleration, as in the spec of a pod."""

    key: Key | None = None
    operator: Literal["Equal", "Exists"] = "Equal"
    value: Annotated[LabelValue, BeforeValidator(number_as_text)] | None = None
    effect: Literal["NoSchedule", "PreferNoSchedule", "NoExecute"] | None = None
    tolerationSeconds: int | None = None  # noqa: N815 - the name in Kubernetes

    @model_validator(mode="after")
    def _the_operator_matches(self) -> VerifyToleration:
        if self.operator == "Exists" and self.value:
            raise ValueError("value must be empty when operator is Exists")
        if self.operator == "Equal" and not self.key:
            raise ValueError("needs a key, or operator: Exists")
        return self


class VerifyPods(Value):
    """Settings of the test pods; without a ``namespace``, each run creates one and deletes it.

    ``spec`` and ``container`` are JSON merge patches (RFC 7386) for the spec of each pod, and for each container.
    """

    namespace: Annotated[NodeName, AfterValidator(_namespace)] | None = None
    namespace_labels: _Labels = Field(default={})
    namespace_annotations: _Annotations = Field(default={})
    labels: _Labels = Field(default={})
    annotations: _Annotations = Field(default={})
    tolerations: tuple[VerifyToleration, ...] = ()
    spec: dict[str, JsonValue] = Field(default={})
    container: dict[str, JsonValue] = Field(default={})

    @field_validator(*_RESERVED)
    @classmethod
    def _nothing_is_reserved(cls, value: dict[str, JsonValue], info: ValidationInfo) -> dict[str, JsonValue]:
        if reserved := sorted(value.keys() & _RESERVED[str(info.field_name)]):
            raise ValueError(f"scaler sets {', '.join(reserved)} itself")
        return value
