"""Define the responses of TKE's API, as far as scaler reads them, and translate its errors."""

from __future__ import annotations

import re
from typing import Any

from pydantic import AwareDatetime, BaseModel, ConfigDict, model_validator
from pydantic.alias_generators import to_pascal
from tencentcloud.common.exception.tencent_cloud_sdk_exception import TencentCloudSDKException

from scaler.errors import (
    AmbiguousError,
    CapacityError,
    CloudError,
    ConflictError,
    CredentialsError,
    QuotaError,
    ScalerError,
    ThrottledError,
    UnreachableError,
)

CHAIN = (
    "TENCENTCLOUD_SECRET_ID and TENCENTCLOUD_SECRET_KEY (and TENCENTCLOUD_TOKEN), ~/.tencentcloud/credentials, or the "
    "role of the CVM or pod that this runs in"
)
# The first match counts: RequestLimitExceeded is throttling, and not a quota like LimitExceeded.
_KINDS: tuple[tuple[str, type[CloudError]], ...] = (
    (r"^RequestLimitExceeded", ThrottledError),
    (r"^(AuthFailure|UnauthorizedOperation|InvalidCredential)", CredentialsError),
    (r"NodePoolStateNotNormal|ClusterState|TaskAlreadyRunning|^ResourceInUse", ConflictError),
    (r"^LimitExceeded|Quota", QuotaError),
    (r"^ResourceInsufficient|SoldOut", CapacityError),
)
_NEVER_SENT = re.compile(r"refused|NewConnectionError|NameResolution|Name or service not known|CERTIFICATE|No route")
_TRANSIENT = ("InternalError", "ServerNetworkError")


def kind_of(code: str) -> type[CloudError]:
    """Return the error class for a code of TKE."""
    return next((kind for pattern, kind in _KINDS if re.search(pattern, code)), CloudError)


def translate(error: Exception) -> ScalerError | None:
    """Return the error for an exception of the SDK; None if it is not from the SDK."""
    if isinstance(error, ValueError):
        return AmbiguousError(f"TKE's response is not JSON: {error}")
    if not isinstance(error, TencentCloudSDKException):
        return None
    code = str(error.get_code() or "")
    request = str(error.get_request_id() or "")
    message = f"TKE: {_text(error.get_message())}"
    if code == "ClientNetworkError":
        if _NEVER_SENT.search(message):
            return UnreachableError(message, hint="check region, endpoints, network and proxy")
        return AmbiguousError(message, hint="see what was done: scaler status", code=code)
    kind = kind_of(code)
    if kind is CredentialsError or code == "ClientSideError":
        return CredentialsError(message, hint=f"credentials come from {CHAIN}", code=code, request=request)
    transient = kind is CloudError and code.startswith(_TRANSIENT)
    return kind(message, code=code, request=request, transient=transient)


def _text(message: object) -> str:
    return message.decode(errors="replace") if isinstance(message, bytes) else str(message)


class Response(BaseModel):
    """A part of a response, without null values and without fields that scaler does not need."""

    model_config = ConfigDict(frozen=True, extra="ignore", alias_generator=to_pascal)

    @model_validator(mode="before")
    @classmethod
    def _without_nulls(cls, response: Any) -> Any:  # noqa: ANN401 - whatever the API sent
        if not isinstance(response, dict):
            return response
        return {name: value for name, value in response.items() if value is not None}


class Counts(Response):
    """How many nodes of one origin a pool has."""

    total: int = 0


class Summary(Response):
    """How many nodes a pool has, by where they came from."""

    manually_added: Counts = Counts()
    autoscaling_added: Counts = Counts()


class Regular(Response):
    """A pool with a scaling group of CVMs."""

    node_count_summary: Summary = Summary()
    autoscaling_group_id: str = ""
    autoscaling_group_status: str = ""
    max_nodes_num: int = 0
    min_nodes_num: int = 0
    desired_nodes_num: int = 0
    node_pool_os: str = ""


class Scaling(Response):
    """The min and max size of a native pool."""

    min_replicas: int = 0
    max_replicas: int = 0


class Native(Response):
    """A pool of native nodes."""

    scaling: Scaling = Scaling()
    enable_autoscaling: bool = False
    replicas: int = 0
    ready_replicas: int = 0
    instance_types: tuple[str, ...] = ()
    custom_image: str = ""
    lifecycle: dict[str, str | None] = {}


class NodePool(Response):
    """A pool of any type."""

    node_pool_id: str
    name: str = ""
    type: str
    life_state: str = ""
    deletion_protection: bool = False
    regular: Regular = Regular()
    native: Native = Native()


class NodePools(Response):
    """One page of pools."""

    node_pools: tuple[NodePool, ...] = ()


class NativeMachine(Response):
    """The fields that only a machine of a native pool has; ``instance_id`` is that of the CVM or CXM."""

    machine_name: str = ""
    machine_state: str = ""
    instance_charge_type: str = ""
    instance_id: str = ""
    zone: str = ""


class ClusterInstance(Response):
    """A machine of the cluster; ``instance_id`` of a native one is its name in the pool, or the ID of its CVM."""

    instance_id: str
    instance_state: str = ""
    failed_reason: str = ""
    lan_i_p: str = ""
    native: NativeMachine = NativeMachine()


class Instances(Response):
    """One page of machines."""

    instance_set: tuple[ClusterInstance, ...] = ()
    errors: tuple[str, ...] = ()
    request_id: str = ""

    @model_validator(mode="after")
    def _must_be_complete(self) -> Instances:
        # A machine that is missing from the list would count as terminated.
        if self.errors:
            message = f"TKE's list of instances is incomplete: {'; '.join(self.errors)}"
            raise CloudError(message, request=self.request_id, transient=True)
        return self


class ActivityError(Response):
    """Why a scaling group could not create machines in one zone."""

    code: str = ""
    zone: str = ""
    message: str = ""


class Activity(Response):
    """One attempt of a scaling group to reach its size."""

    status_code: str = ""
    status_message: str = ""
    start_time: AwareDatetime | None = None
    detailed_status_message_set: tuple[ActivityError, ...] = ()

    @property
    def failed(self) -> bool:
        """Return whether it has ended without some of its machines."""
        return self.status_code in {"FAILED", "PARTIALLY_SUCCESSFUL"}


class Activities(Response):
    """The last activities of a scaling group, the newest first."""

    activity_set: tuple[Activity, ...] = ()


class DeleteResponse(Response):
    """The result of a removal; the HTTP status is that of a success, even if machines failed."""

    failed_instance_ids: tuple[str, ...] = ()
    request_id: str = ""


class WriteResponse(Response):
    """The response to a write: the ID of the request, and that of a pool that was created."""

    request_id: str = ""
    node_pool_id: str = ""


class ClusterResponse(Response):
    """The type of a cluster."""

    cluster_type: str = ""


class Clusters(Response):
    """The requested clusters."""

    clusters: tuple[ClusterResponse, ...] = ()
