"""Translate AKS' errors, read its pools and machines, and build the bodies of writes.

Azure Resource Manager is one API for everything: errors differ by ``error.code``, not by the SDK's classes (each 409 is
a ResourceExistsError). If a scale set could not start machines, the error has a code of AKS, and the code of Azure
Compute is somewhere in its message.
"""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any, NamedTuple

from azure.core.exceptions import (
    AzureError,
    ClientAuthenticationError,
    DecodeError,
    HttpResponseError,
    IncompleteReadError,
    ServiceRequestError,
    ServiceResponseError,
)
from azure.mgmt.containerservice.models import OSSKU

from scaler.cloud import pool_tags, retry
from scaler.cloud.driver_checks import must_match_name
from scaler.errors import (
    AmbiguousError,
    CapacityError,
    CloudError,
    ConflictError,
    CredentialsError,
    InputError,
    NotOfferedError,
    QuotaError,
    ScalerError,
    ThrottledError,
    UnreachableError,
)
from scaler.model.pools import SHORTAGES, Instance, Pool, PoolError

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from azure.mgmt.containerservice.models import AgentPool, Machine, ScaleProfile
    from azure.mgmt.containerservice.models import (
        AgentPoolManagedClusterAgentPoolProfileProperties as AgentPoolProperties,
    )

    from scaler.model.pools import Autoscaling, Cause, PoolSpec, State

LABEL = "kubernetes.azure.com/agentpool"
CHAIN = (
    "AZURE_TENANT_ID, AZURE_CLIENT_ID and AZURE_CLIENT_SECRET, workload identity, managed identity or az login, as "
    "Azure's DefaultAzureCredential finds them"
)
_CHECK_STATUS = "see what was done: scaler status"
# The first match counts: Compute's code for a quota is OperationNotAllowed too, so the quota is first.
_KINDS: tuple[tuple[str, type[CloudError]], ...] = (
    (r"quota|SubnetIsFull|InsufficientSubnetSize|CountLimit|LimitReached|LimitExceeded", QuotaError),
    (r"AllocationFailed|SkuNotAvailable|Overconstrained|sufficient capacity", CapacityError),
    (r"EtagMismatch|Precondition|AnotherOperation|OperationPreempted|in progress|Conflict", ConflictError),
    (r"canceled by a later operation", ConflictError),
    (r"AuthorizationFailed", CredentialsError),
)
_NO_SUCH_VERSION = {"NoRegisteredProviderFound", "InvalidResourceType"}
_REQUEST_HEADERS = ("x-ms-request-id", "x-ms-correlation-request-id")
_CLUSTER_NOT_FOUND = re.compile(r"managedClusters/[^/']+'|ParentResource|ResourceGroup\w*NotFound|SubscriptionNotFound")
_UNAUTHENTICATED, _FORBIDDEN, _CONFLICT, _STALE, _THROTTLED = 401, 403, 409, 412, 429
_TIMEOUT, _SERVER = 408, 500
# AKS returns these fields, but a write must not have them: two are its status, and the image version would roll the
# nodes back to an older image.
_NOT_WRITTEN = ("status", "virtualMachineNodesStatus", "nodeImageVersion")
_STATES: dict[str, State] = {"succeeded": "ready", "failed": "degraded", "canceled": "degraded", "deleting": "deleting"}


class ArmError(NamedTuple):
    """An error in a response of Azure Resource Manager (ARM)."""

    code: str
    message: str
    details: tuple[ArmError, ...] = ()
    target: str = ""

    @property
    def pool_errors(self) -> tuple[PoolError, ...]:
        """Return the error and its details, each as a PoolError."""
        return (self.pool_error(), *(each.pool_error(each.target) for each in self.details))

    def pool_error(self, what: str = "") -> PoolError:
        """Return the error as a PoolError about ``what``."""
        return PoolError(what=what, code=self.code, message=self.message)


def _kind_of(pool_errors: Iterable[PoolError]) -> type[CloudError]:
    """Return the error class for the errors' codes, which may also be within their messages."""
    text = " ".join(error.sentence for error in pool_errors)
    return next((kind for pattern, kind in _KINDS if re.search(pattern, text, re.IGNORECASE)), CloudError)


def cause_of(pool_errors: Iterable[PoolError]) -> Cause:
    """Return the cause of an operation that failed with these errors."""
    return retry.cause_of(_kind_of(pool_errors))


def read_error(data: Mapping[str, Any]) -> ArmError:
    """Read an error; AKS itself leaves out the ``error`` that ARM wraps around it."""
    inner = data.get("error") or data
    return ArmError(
        code=str(inner.get("code") or ""),
        message=_line(str(inner.get("message") or "AKS gives no reason")),
        details=tuple(read_error(each) for each in inner.get("details") or ()),
        target=str(inner.get("target") or ""),
    )


def request_id(headers: Mapping[str, str]) -> str:
    """Return the request's ID that Microsoft's support asks for."""
    return next((headers[name] for name in _REQUEST_HEADERS if headers.get(name)), "")


def translate(error: Exception) -> ScalerError | None:
    """Return the error for an exception of the SDK; None if it is not from the SDK."""
    if isinstance(error, HttpResponseError):
        translated = _of_response(error)
        translated.retry_after = retry.retry_after(_headers(error))
        return translated
    if isinstance(error, json.JSONDecodeError):
        return AmbiguousError("AKS' response is not JSON", hint=_CHECK_STATUS)
    if not isinstance(error, AzureError):
        return None
    message = f"AKS: {_line(error.message)}"
    if isinstance(error, ServiceRequestError) and _never_sent(error):
        return UnreachableError(message, hint="check endpoints, network and proxy")
    if isinstance(error, ServiceRequestError | ServiceResponseError):
        return AmbiguousError(message, hint=_CHECK_STATUS)
    return CloudError(message)


def _never_sent(error: ServiceRequestError) -> bool:
    """Return whether the request was certainly not sent.

    The SDK raises a ServiceRequestError also if a TLS connection breaks later.
    """
    inner = error.inner_exception
    return "SSL" not in type(inner).__name__ or "CERTIFICATE" in str(inner)


def _line(text: str) -> str:
    return " ".join(text.split())


def _headers(error: HttpResponseError) -> Mapping[str, str]:
    # The SDK's type for a response does not declare its headers.
    return getattr(error.response, "headers", None) or {}


def _of_response(error: HttpResponseError) -> ScalerError:
    status = error.status_code or 0
    request = request_id(_headers(error))
    no_credentials = isinstance(error, ClientAuthenticationError) and not status
    is_cut_off = isinstance(error, IncompleteReadError) or (not status and not no_credentials)
    is_unreadable = isinstance(error, DecodeError) and status < _SERVER
    if is_cut_off or is_unreadable:
        return AmbiguousError(f"AKS: {_line(error.message)}", hint=_CHECK_STATUS, request=request)
    arm_error = _arm_error_of(error)
    details = [each.pool_error(each.target).sentence for each in arm_error.details]
    message = "AKS: " + "; ".join([arm_error.message, *details])
    code = arm_error.code
    if status in {_UNAUTHENTICATED, _FORBIDDEN} or no_credentials:
        return CredentialsError(message, hint=f"credentials come from {CHAIN}", code=code, request=request)
    if code in _NO_SUCH_VERSION:
        hint = "set api_version in the inventory's group_vars/all.yml to the newest stable version that AKS supports"
        return InputError(f"{message} ({code})", hint=hint)
    if status == _THROTTLED:
        return ThrottledError(message, code=code, request=request)
    if status == _TIMEOUT or status >= _SERVER:
        return CloudError(message, code=code or str(status), request=request, transient=True)
    kind = _kind_of(arm_error.pool_errors)
    if status == _STALE or (status == _CONFLICT and kind is CloudError and code == "OperationNotAllowed"):
        kind = ConflictError
    return kind(message, code=code or str(status or ""), request=request)


def _arm_error_of(error: HttpResponseError) -> ArmError:
    try:
        parsed = json.loads(error.response.text()) if error.response is not None else None
    except ValueError:
        parsed = None
    return read_error(parsed) if isinstance(parsed, dict) else ArmError("", _line(error.message))


def is_of_cluster(error: HttpResponseError) -> bool:
    """Return whether a 404 is not about the pool, but about the cluster, its resource group or its subscription."""
    arm_error = _arm_error_of(error)
    return bool(_CLUSTER_NOT_FOUND.search(f"{arm_error.code} {arm_error.message}"))


def pool_of(response: AgentPool, machines: Collection[Machine]) -> Pool:
    """Return a pool; AKS does not return the number of its machines, so they are counted."""
    properties = response.properties
    if properties is None:
        raise CloudError(f"AKS returned nothing about pool {response.name}")
    name = str(response.name)
    cloud_state = properties.provisioning_state or "Succeeded"
    state = _STATES.get(cloud_state.lower(), "changing")
    is_stopped = properties.power_state is not None and properties.power_state.code == "Stopped"
    error = properties.status.provisioning_error if properties.status else None
    pool_errors = [*read_error(error.as_dict()).pool_errors] if error else []
    if is_stopped:
        pool_errors.append(PoolError(message="the pool is stopped; start it first"))
    profile = properties.virtual_machines_profile
    scale = profile.scale if profile else None
    sizing = _sizing_of_scale_set(properties) if scale is None else _sizing_of_single_machines(properties, scale)
    # AKS may list machines that it has stopped instead of deleting them, and does not say which they are.
    deallocates = properties.scale_down_mode == "Deallocate" and state in {"ready", "degraded"}
    deallocated = max(len(machines) - sizing.target, 0) if deallocates else 0
    return Pool(
        id=name,
        name=name,
        target=sizing.target,
        actual=len(machines) - deallocated,
        stopped=deallocated,
        # AKS has no min and max while the autoscaler is off, even if it still returns them.
        min=sizing.min if sizing.autoscaled else None,
        max=sizing.max if sizing.autoscaled else None,
        autoscaled=sizing.autoscaled,
        accepts_size=not sizing.autoscaled,
        accepts_limits=scale is None,
        enforces_max=False,
        system=properties.mode == "System",
        state="degraded" if is_stopped and state == "ready" else state,
        cloud_state="Stopped" if is_stopped else cloud_state,
        zones=tuple(properties.availability_zones or ()),
        machine=",".join(str(each.size) for each in scale.manual or ()) if scale else properties.vm_size or "",
        version=properties.orchestrator_version or "",
        image=properties.get("osSKU") or "",
        label=LABEL,
        value=name,
        etag=properties.e_tag or "",
        troubles=tuple(pool_errors),
        faulty=is_stopped or (bool(pool_errors) and cause_of(pool_errors) not in SHORTAGES),
    )


class _Sizing(NamedTuple):
    target: int
    min: int | None
    max: int | None
    autoscaled: bool


def _sizing_of_scale_set(pool: AgentPoolProperties) -> _Sizing:
    return _Sizing(pool.count or 0, pool.min_count, pool.max_count, autoscaled=bool(pool.enable_auto_scaling))


def _sizing_of_single_machines(pool: AgentPoolProperties, scale: ScaleProfile) -> _Sizing:
    """Return the sums over all machine types of a pool of single virtual machines."""
    limits = scale.autoscale or []
    # An older API version does not return the autoscaler of such a pool.
    groups = pool.virtual_machine_nodes_status if limits or not scale.manual else scale.manual
    return _Sizing(
        target=sum(each.count or 0 for each in groups or ()),
        min=sum(each.min_count or 0 for each in limits),
        max=sum(each.max_count or 0 for each in limits),
        autoscaled=bool(limits),
    )


def instance_of(response: Machine, pool: Pool) -> Instance:
    """Return a machine; AKS lists the machines of the scale set, but not the state of each."""
    resource = response.properties.resource_id if response.properties else None
    return Instance(
        id=str(response.name),
        provider_id=f"azure://{resource}" if resource else "",
        node=str(response.name),
        state="leaving" if pool.state == "deleting" else "running",
        zone=(response.zones or [""])[0],
    )


def writable(response: AgentPool) -> dict[str, Any]:
    """Return ``properties`` of a pool for a write: all that AKS returned, without read-only fields.

    A PUT replaces the pool: AKS sets fields that are left out to its own defaults.
    """
    body: dict[str, Any] = response.as_dict(exclude_readonly=True)
    return {name: value for name, value in body["properties"].items() if name not in _NOT_WRITTEN}


def copy_of(response: AgentPool, like: Pool, spec: PoolSpec) -> dict[str, Any]:
    """Return the ``properties`` of a new pool; raises the errors of ``Cloud.check_copy`` that need no request."""
    properties = with_size(writable(response), spec.size, like.name)
    longest = 6 if properties.get("osType") == "Windows" else 12
    rule = f"use at most {longest} lower-case letters and digits, with a letter first"
    must_match_name(spec.name, rf"[a-z][a-z0-9]{{0,{longest - 1}}}", rule)
    images = [each.value for each in OSSKU]
    if spec.image and spec.image not in images:
        raise InputError(f"--image {spec.image}: not an OS SKU of AKS", hint=f"one of {', '.join(images)}")
    bounds = spec.bounds_like(like)
    if spec.autoscaling is not None or not like.has(bounds):
        properties = with_autoscaling(properties, bounds, like.name)
    if tags := properties.get("tags"):
        properties["tags"] = pool_tags.tags_for(spec.name, like, tags)
    # The copy of a stopped pool must run.
    properties.pop("powerState", None)
    if spec.version or spec.image:
        # A snapshot has a version and an image of its own.
        properties.pop("creationData", None)
    profile = properties.get("virtualMachinesProfile")
    if spec.machine and profile:
        profile["scale"]["manual"][0]["size"] = spec.machine
        properties.pop("vmSize", None)
    elif spec.machine:
        properties["vmSize"] = spec.machine
    replaced = {"orchestratorVersion": spec.version, "osSKU": spec.image}
    return properties | {name: value for name, value in replaced.items() if value}


def with_size(properties: Mapping[str, Any], size: int, name: str) -> dict[str, Any]:
    """Return ``properties`` with another size; raises NotOfferedError for a pool that has several sizes."""
    profile = properties.get("virtualMachinesProfile")
    if not profile:
        return {**properties, "count": size}
    groups = profile.get("scale", {}).get("manual") or []
    if len(groups) != 1:
        raise NotOfferedError(
            f"pool {name} has {len(groups) or 'no'} machine types with a number each: its size is not one number",
            hint="change it with az aks nodepool manual-scale",
        )
    scale = {**profile["scale"], "manual": [{**groups[0], "count": size}]}
    without = {key: value for key, value in properties.items() if key != "count"}
    return without | {"virtualMachinesProfile": {**profile, "scale": scale}}


def with_autoscaling(properties: Mapping[str, Any], wanted: Autoscaling, name: str) -> dict[str, Any]:
    """Return ``properties`` with another min and max, which AKS accepts only together with its autoscaler."""
    if properties.get("virtualMachinesProfile"):
        raise NotOfferedError(
            f"pool {name} is of single virtual machines, whose autoscaler has limits for each machine type",
            hint="change it with az aks nodepool update",
        )
    without = {key: value for key, value in properties.items() if key not in {"minCount", "maxCount"}}
    bounds = {"minCount": wanted.min, "maxCount": wanted.max} if wanted.on else {}
    return without | {"enableAutoScaling": wanted.on} | bounds
