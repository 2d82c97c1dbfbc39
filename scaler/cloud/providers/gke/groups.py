"""Read and change managed instance groups of Compute Engine: a GKE node pool has one in each zone.

GKE returns neither sizes nor machines, so they are read from the groups. This module makes the four requests for that
itself, since the SDK for Compute Engine takes seconds to import. The requests are described in the discovery document
of compute v1.
"""

from __future__ import annotations

import re
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from google.api_core.exceptions import NotFound
from pydantic import Field
from pydantic.alias_generators import to_camel

from scaler.cloud.providers.gke.rest import RestApi, RestResponse
from scaler.errors import CloudError
from scaler.model.pools import Instance, Operation, PoolError

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.cloud.providers import DriverContext
    from scaler.cloud.retry import Calls

# The API's limits: machines in one deletion, and machines on one page.
DELETED_AT_ONCE = 1000
PAGE = 500
_URL = re.compile(r"/projects/([^/]+)/zones/([^/]+)/instanceGroup(?:Manager)?s/([^/]+)$")
_NEW = {"CREATING", "CREATING_WITHOUT_RETRIES"}
_CREATING = {*_NEW, "RECREATING"}
_LEAVING = {"DELETING", "ABANDONING", "STOPPING", "SUSPENDING"}
_STARTING = {"", "PENDING", "PROVISIONING", "STAGING", "REPAIRING"}


class Fault(RestResponse):
    """One error."""

    code: str = ""
    message: str = ""


class Faults(RestResponse):
    """Several errors."""

    errors: tuple[Fault, ...] = ()


class LastAttempt(RestResponse):
    """The result of the last attempt to create a machine."""

    errors: Faults = Faults()


class ManagedInstance(RestResponse):
    """One machine of a group; it has a name and a URL before it exists."""

    instance: str
    current_action: str = "NONE"
    instance_status: str = ""
    last_attempt: LastAttempt = LastAttempt()

    @property
    def name(self) -> str:
        """Return its name, which is also that of its Node."""
        return self.instance.rsplit("/", 1)[-1]


class InstancePage(RestResponse):
    """One page of machines."""

    managed_instances: tuple[ManagedInstance, ...] = ()
    next_page_token: str = ""


class GroupManager(RestResponse):
    """A group; ``current_actions`` counts its machines by the action in progress."""

    target_size: int = 0
    current_actions: dict[str, int] = Field(default={})


class ZoneOperation(RestResponse):
    """An operation of Compute Engine in one zone."""

    name: str = ""
    status: str = ""
    error: Faults = Faults()


class InstanceGroup(NamedTuple):
    """The project, the zone and the name of a group."""

    project: str
    zone: str
    name: str

    @classmethod
    def at(cls, url: str) -> InstanceGroup:
        """Return the group of that URL; raises CloudError if it is not the URL of a group."""
        found = _URL.search(url)
        if not found:
            raise CloudError(f"GKE names an instance group that cannot be read: {url}")
        return cls(*found.groups())


class GroupSize(NamedTuple):
    """The target size of a group, and the number of its machines without those that failed."""

    target: int
    actual: int


class OperationPath(NamedTuple):
    """Where an operation of Compute Engine is; a journal stores it as ``project/zone/name``."""

    project: str
    zone: str
    name: str

    def __str__(self) -> str:
        return "/".join(self)

    @classmethod
    def all_of(cls, removal: Operation) -> list[OperationPath]:
        """Return the operations of a removal, whose ID has one for each request."""
        return [cls(*path.split("/")) for path in removal.id.split()]


class InstanceGroups:
    """Send requests to Compute Engine; a group that does not exist (any more) counts as empty."""

    def __init__(self, context: DriverContext, calls: Calls) -> None:
        self._api = RestApi(context, "compute", "/compute/v1")
        self._calls = calls

    def size(self, group: InstanceGroup) -> GroupSize:
        """Return the size of a group; its machines are listed only if some may have failed to start."""
        manager = self._calls.read(lambda: self._if_found(GroupManager, "GET", _path(group)))
        if manager is None:
            return GroupSize(target=0, actual=0)
        counts = manager.current_actions
        is_creating = any(counts.get(to_camel(action.lower())) for action in _CREATING)
        if counts and not is_creating:
            return GroupSize(manager.target_size, actual=sum(counts.values()))
        return GroupSize(manager.target_size, actual=sum(each.state != "failed" for each in self.instances(group)))

    def instances(self, group: InstanceGroup) -> list[Instance]:
        """Return the machines of a group."""
        return [_instance(group, each) for each in self._list(group)]

    def creation_errors(self, group: InstanceGroup) -> list[PoolError]:
        """Return why new machines do not start; an old one that cannot be recreated does not count."""
        new = [_instance(group, each) for each in self._list(group) if each.current_action in _NEW]
        return [each.reason for each in new if each.reason]

    def _list(self, group: InstanceGroup) -> list[ManagedInstance]:
        path = f"{_path(group)}/listManagedInstances"
        params = {"maxResults": str(PAGE)}
        machines: list[ManagedInstance] = []
        while True:
            page = self._calls.read(partial(self._if_found, InstancePage, "POST", path, params))
            if page is None:
                return machines
            machines += page.managed_instances
            if not page.next_page_token:
                return machines
            params["pageToken"] = page.next_page_token

    def delete(self, group: InstanceGroup, names: Sequence[str], request: str) -> OperationPath:
        """Start to terminate these machines, and to lower the group's size.

        ``request`` is a UUID: the API runs a request with the same UUID only once. A machine that does not exist any
        more does not prevent the deletion of the others.
        """
        urls = [f"zones/{group.zone}/instances/{name}" for name in names]
        body = {"instances": urls, "skipInstancesOnValidationError": True}
        path = f"{_path(group)}/deleteInstances"
        started = self._calls.absolute(
            lambda: self._api.send(ZoneOperation, "POST", path, {"requestId": request}, body)
        )
        return OperationPath(group.project, group.zone, started.name)

    def operation(self, at: OperationPath) -> ZoneOperation | None:
        """Return an operation; None if it does not exist any more."""
        path = f"/projects/{at.project}/zones/{at.zone}/operations/{at.name}"
        return self._calls.read(lambda: self._if_found(ZoneOperation, "GET", path))

    def _if_found[T: RestResponse](
        self, kind: type[T], method: str, path: str, params: Mapping[str, str] | None = None
    ) -> T | None:
        try:
            return self._api.send(kind, method, path, params)
        except NotFound:
            return None


def _path(group: InstanceGroup) -> str:
    return f"/projects/{group.project}/zones/{group.zone}/instanceGroupManagers/{group.name}"


def _instance(group: InstanceGroup, response: ManagedInstance) -> Instance:
    action = response.current_action
    status = response.instance_status
    faults = response.last_attempt.errors.errors
    reason = None
    if action in _CREATING and faults:
        state = "failed"
        reason = PoolError(what=response.name, code=faults[0].code, message=faults[0].message)
    elif action in _LEAVING:
        state = "leaving"
    elif action in _CREATING or status in _STARTING:
        state = "starting"
    elif status == "RUNNING":
        state = "running"
    else:
        # It was stopped or preempted, and stays in the group.
        state = "failed"
        reason = PoolError(what=response.name, code=status, message="the instance does not run")
    return Instance(
        id=response.name,
        provider_id=f"gce://{group.project}/{group.zone}/{response.name}",
        node=response.name,
        state=state,
        zone=group.zone,
        reason=reason,
    )
