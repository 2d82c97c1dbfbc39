"""Test the permissions that scaler needs at AWS with IAM's policy simulator, which only reads."""

from __future__ import annotations

from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Any

from scaler.cloud.driver_checks import Verdict, with_verdicts
from scaler.errors import CredentialsError
from scaler.model.pools import Permission

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.cloud.providers.eks.api import EksApi
    from scaler.model.pools import Pool

# By the kind of resource that a policy may name for them.
_NEEDED = {
    "cluster": (
        Permission(name="eks:ListNodegroups", needed_for=("read",)),
        Permission(name="eks:CreateNodegroup", needed_for=("create",)),
        Permission(name="eks:DescribeCluster", needed_for=("create",)),
    ),
    "any": (
        Permission(name="autoscaling:DescribeAutoScalingGroups", needed_for=("read",)),
        Permission(name="autoscaling:DescribeScalingActivities", needed_for=("read",)),
        Permission(name="ec2:DescribeSubnets", needed_for=("create",)),
    ),
    "nodegroup": (
        Permission(name="eks:DescribeNodegroup", needed_for=("read",)),
        Permission(name="eks:UpdateNodegroupConfig", needed_for=("set-size", "set-autoscaling")),
        Permission(name="eks:DescribeUpdate", needed_for=("set-size", "set-autoscaling")),
        Permission(name="eks:TagResource", needed_for=("create",)),
        Permission(name="eks:DeleteNodegroup", needed_for=("delete",)),
    ),
    "group": tuple(
        Permission(name=f"autoscaling:{action}", needed_for=("remove-instances",))
        for action in ("TerminateInstanceInAutoScalingGroup", "SuspendProcesses", "ResumeProcesses")
    ),
    "role": tuple(
        Permission(name=f"iam:{action}", needed_for=("create",))
        for action in ("PassRole", "GetRole", "ListAttachedRolePolicies")
    ),
    # EKS checks with the caller's permissions that its own role exists.
    "service role": (Permission(name="iam:GetRole", needed_for=("create",)),),
}
_SERVICE_ROLE = "aws-service-role/eks-nodegroup.amazonaws.com/AWSServiceRoleForAmazonEKSNodegroup"


def permissions(api: EksApi, pools: Sequence[Pool]) -> tuple[Permission, ...]:
    """Return all permissions; one is granted if it is on the resources of all ``pools``."""
    distinct = dict.fromkeys(chain.from_iterable(_NEEDED.values()))
    return with_verdicts(list(distinct), lambda: _simulate(api, pools))


def _simulate(api: EksApi, pools: Sequence[Pool]) -> dict[str, Verdict]:
    """Simulate each permission on each of its resources, and return its worst verdict."""
    iam = api.client("iam")
    principal = _principal(api)
    _, partition, _, _, account, _ = principal.split(":", 5)
    nodegroups = api.nodegroups(pool.id for pool in pools)
    resources = {
        "cluster": [f"arn:{partition}:eks:{api.region}:{account}:cluster/{api.cluster}"],
        "any": ["*"],
        "nodegroup": [each.arn for each in nodegroups],
        "group": list(chain.from_iterable(group.arns for group in api.groups(nodegroups))),
        "role": sorted({each.role for each in nodegroups}),
        "service role": [f"arn:{partition}:iam::{account}:role/{_SERVICE_ROLE}"],
    }
    verdicts: dict[str, list[Verdict]] = {}
    for kind, needed in _NEEDED.items():
        request = {"PolicySourceArn": principal, "ActionNames": [each.name for each in needed]}
        for arn in resources[kind]:
            response = api.calls.read(partial(iam.simulate_principal_policy, **request, ResourceArns=[arn]))
            for result in response["EvaluationResults"]:
                verdicts.setdefault(result["EvalActionName"], []).append(_verdict(result, arn))
    return {name: _worst(on_resources) for name, on_resources in verdicts.items()}


def _worst(verdicts: Sequence[Verdict]) -> Verdict:
    worst_first = (False, None, True)
    return min(verdicts, key=lambda verdict: worst_first.index(verdict.granted))


def _verdict(result: Mapping[str, Any], arn: str) -> Verdict:
    if result["EvalDecision"] == "allowed":
        return Verdict(granted=True)
    if missing := result.get("MissingContextValues"):
        return Verdict(granted=None, reason=f"a policy has a condition on {', '.join(missing)}")
    return Verdict(granted=False, reason=f"{result['EvalDecision']} on {arn}")


def _principal(api: EksApi) -> str:
    """Return the ARN of the caller; for a session, that of its role."""
    caller = str(api.calls.read(api.client("sts").get_caller_identity)["Arn"])
    _, partition, _, _, account, resource = caller.split(":", 5)
    if not resource.startswith("assumed-role/"):
        return caller
    role = resource.split("/")[1]
    try:
        # The ARN of a session lacks the path of its role, which roles for single sign-on have.
        return str(api.calls.read(partial(api.client("iam").get_role, RoleName=role))["Role"]["Arn"])
    except CredentialsError:
        return f"arn:{partition}:iam::{account}:role/{role}"
