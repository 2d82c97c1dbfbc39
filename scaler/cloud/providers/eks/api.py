"""Send requests to EKS and Auto Scaling: each goes through ``Calls`` by itself, and pages are followed here."""

from __future__ import annotations

import uuid
from functools import cached_property, partial
from itertools import batched, chain
from typing import TYPE_CHECKING, Any, Literal

import boto3
from botocore.config import Config

from scaler.clients.timeouts import scaled
from scaler.cloud import secrets
from scaler.cloud.providers.eks import responses
from scaler.cloud.providers.eks.errors import is_missing, translate
from scaler.errors import CloudError
from scaler.model.clouds import Eks

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
    from datetime import datetime

    from mypy_boto3_autoscaling import AutoScalingClient
    from mypy_boto3_eks import EKSClient
    from mypy_boto3_eks.type_defs import NodegroupScalingConfigTypeDef

    from scaler.cloud.providers import DriverContext

# The number of groups that Auto Scaling returns for one request by default.
_GROUPS_AT_ONCE = 50
_PAGE = 100
_TERMINATED_AT_ONCE = 100
CONNECT_SECONDS, READ_SECONDS = 10, 60


class EksApi:
    """Read and change the nodegroups of one cluster; raises the same errors as ``Calls``."""

    def __init__(self, context: DriverContext) -> None:
        self._context = context
        self.calls = context.make_calls(translate)
        self.cluster = context.cluster.cluster_id
        self.region = context.cluster.region

    @cached_property
    def eks(self) -> EKSClient:
        """Return EKS' client; it is created within the first request, so that its errors are translated too."""
        return self._session.client("eks", endpoint_url=self._context.endpoint("eks") or None, config=_config())

    @cached_property
    def scaling(self) -> AutoScalingClient:
        """Return Auto Scaling's client, created in the same way as that of EKS."""
        endpoint = self._context.endpoint("autoscaling") or None
        return self._session.client("autoscaling", endpoint_url=endpoint, config=_config())

    def client(self, service: Literal["ec2", "iam", "sts"]) -> Any:  # noqa: ANN401 - boto3 has no types for its clients
        """Return a new client of a service that only checks use."""
        endpoint = self._context.endpoint(service) or None
        return self.calls.read(lambda: self._session.client(service, endpoint_url=endpoint, config=_config()))

    @cached_property
    def _session(self) -> boto3.Session:
        cluster = self._context.cluster
        profile = cluster.profile if isinstance(cluster, Eks) else ""
        return boto3.Session(region_name=cluster.region, profile_name=profile or None)

    def version(self) -> str:
        """Return the cluster's version of Kubernetes."""
        return self.calls.read(lambda: self.eks.describe_cluster(name=self.cluster))["cluster"]["version"]

    def user_data(self, template: str, version: str) -> str:
        """Return the user data of a launch template, in base64."""
        describe = self.client("ec2").describe_launch_template_versions
        found = self.calls.read(partial(describe, LaunchTemplateId=template, Versions=[version]))
        encoded = "".join(each["LaunchTemplateData"].get("UserData", "") for each in found["LaunchTemplateVersions"])
        secrets.learn_user_data(encoded)
        return encoded

    def names(self) -> Iterator[str]:
        """Yield the names of all nodegroups."""
        pages = self._pages(
            lambda cursor: self.eks.list_nodegroups(clusterName=self.cluster, maxResults=_PAGE, **cursor), "nextToken"
        )
        for page in pages:
            yield from page["nodegroups"]

    def describe(self, name: str) -> Mapping[str, Any] | None:
        """Return a nodegroup as EKS describes it; None where there is none."""
        response = _if_found(
            self.calls.read, lambda: self.eks.describe_nodegroup(clusterName=self.cluster, nodegroupName=name)
        )
        return response["nodegroup"] if response else None

    def nodegroup(self, name: str) -> responses.Nodegroup | None:
        """Return a nodegroup; None where there is none."""
        found = self.describe(name)
        return responses.read_nodegroup(found) if found else None

    def nodegroups(self, names: Iterable[str]) -> list[responses.Nodegroup]:
        """Return those of the nodegroups ``names`` that exist."""
        return list(filter(None, map(self.nodegroup, names)))

    def groups(self, nodegroups: Sequence[responses.Nodegroup]) -> list[responses.ScalingGroup]:
        """Return the groups below each of these nodegroups, in their order."""
        names = chain.from_iterable(nodegroup.groups for nodegroup in nodegroups)
        by_name: dict[str, Mapping[str, Any]] = {}
        for batch in batched(names, _GROUPS_AT_ONCE, strict=False):
            by_name |= {group["AutoScalingGroupName"]: group for group in self._groups(list(batch))}

        def groups_of(nodegroup: responses.Nodegroup) -> responses.ScalingGroup:
            return responses.read_groups([by_name[name] for name in nodegroup.groups if name in by_name])

        return list(map(groups_of, nodegroups))

    def _groups(self, names: list[str]) -> Iterator[Mapping[str, Any]]:
        pages = self._pages(
            lambda cursor: self.scaling.describe_auto_scaling_groups(AutoScalingGroupNames=names, **cursor), "NextToken"
        )
        for page in pages:
            yield from page["AutoScalingGroups"]

    def activities(self, nodegroup: responses.Nodegroup, since: datetime) -> list[responses.GroupActivity]:
        """Return the scaling activities of a nodegroup that began at ``since`` or later."""
        return list(chain.from_iterable(self._activities(group, since) for group in nodegroup.groups))

    def _activities(self, group: str, since: datetime) -> Iterator[responses.GroupActivity]:
        def describe(cursor: dict[str, Any]) -> Mapping[str, Any]:
            return self.scaling.describe_scaling_activities(AutoScalingGroupName=group, MaxRecords=_PAGE, **cursor)

        for page in self._pages(describe, "NextToken"):
            newest_first = [responses.read_activity(activity) for activity in page["Activities"]]
            yield from (activity for activity in newest_first if activity.started >= since)
            if newest_first and newest_first[-1].started < since:
                return

    def _pages(self, send: Callable[[dict[str, Any]], Mapping[str, Any]], token: str) -> Iterator[Mapping[str, Any]]:
        cursor: dict[str, Any] = {}
        while True:
            page = self.calls.read(partial(send, cursor))
            yield page
            if not page.get(token):
                return
            cursor = {token: page[token]}

    def update(self, name: str, update: str) -> Mapping[str, Any] | None:
        """Return an update; None if EKS does not have it any more."""
        response = _if_found(
            self.calls.read, lambda: self.eks.describe_update(name=self.cluster, updateId=update, nodegroupName=name)
        )
        return response["update"] if response else None

    def scale(self, name: str, scaling: NodegroupScalingConfigTypeDef) -> Mapping[str, Any]:
        """Set the fields in ``scaling``, and nothing else; by their token, all retries are one request to EKS."""
        token = str(uuid.uuid4())
        return self.calls.absolute(
            lambda: self.eks.update_nodegroup_config(
                clusterName=self.cluster, nodegroupName=name, scalingConfig=scaling, clientRequestToken=token
            )
        )

    def writable(self) -> frozenset[str]:
        """Return the fields that are accepted for a new nodegroup, as far as this SDK has them."""
        model = self.eks.meta.service_model.operation_model("CreateNodegroup")
        return frozenset(model.input_shape.members if model.input_shape else ())

    def images(self) -> list[str]:
        """Return the AMI types of nodegroups, as far as this SDK has them."""
        return list(self.eks.meta.service_model.shape_for("AMITypes").metadata["enum"])

    def create(self, body: Mapping[str, Any]) -> Mapping[str, Any]:
        """Create a nodegroup; by their token, all retries are one request to EKS."""
        whole: dict[str, Any] = {**body, "clusterName": self.cluster, "clientRequestToken": str(uuid.uuid4())}
        return self.calls.absolute(lambda: self.eks.create_nodegroup(**whole))

    def delete(self, name: str) -> Mapping[str, Any] | None:
        """Delete a nodegroup; None where there is none."""
        return _if_found(
            self.calls.absolute, lambda: self.eks.delete_nodegroup(clusterName=self.cluster, nodegroupName=name)
        )

    def terminated_at_once(self) -> int:
        """Return how many instances one request can terminate; an older SDK takes only one."""
        model = self.calls.read(lambda: self.scaling).meta.service_model
        shape = model.operation_model("TerminateInstanceInAutoScalingGroup").input_shape
        return _TERMINATED_AT_ONCE if shape and "InstanceIds" in shape.members else 1

    def terminate(self, group: str, instances: Sequence[str]) -> Mapping[str, Any]:
        """Terminate instances, and lower their group's size with them; ``group`` is needed only for several."""
        several = {"InstanceIds": list(instances), "AutoScalingGroupName": group}
        which: dict[str, Any] = several if len(instances) > 1 else {"InstanceId": instances[0]}
        return self.calls.once(
            lambda: self.scaling.terminate_instance_in_auto_scaling_group(**which, ShouldDecrementDesiredCapacity=True)
        )

    def set_rebalancing(self, group: str, *, on: bool) -> None:
        """Resume or suspend AZRebalance, and no other process; a group that no longer exists is not an error."""

        def send() -> object:
            request = self.scaling.resume_processes if on else self.scaling.suspend_processes
            return request(AutoScalingGroupName=group, ScalingProcesses=[responses.REBALANCE])

        try:
            # Sending it twice has no further effect, so it is repeated like a read, also after a lost response.
            self.calls.read(send)
        except CloudError as e:
            if e.code != "ValidationError" or any(self._groups([group])):
                raise


def _if_found[T](call: Callable[[Callable[[], T]], T], request: Callable[[], T]) -> T | None:
    """Make ``request`` by ``call``, a method of ``Calls``; return None if EKS does not have the object."""
    try:
        return call(request)
    except CloudError as e:
        if is_missing(e):
            return None
        raise


def request_of(response: Mapping[str, Any] | None) -> str:
    """Return the ID of the request that belongs to this response."""
    return str(response["ResponseMetadata"].get("RequestId", "")) if response else ""


def _config() -> Config:
    # Make one attempt: only scaler.cloud.retry decides how requests are repeated.
    return Config(
        retries={"total_max_attempts": 1},
        connect_timeout=scaled(CONNECT_SECONDS),
        read_timeout=scaled(READ_SECONDS),
        user_agent_extra="scaler",
    )
