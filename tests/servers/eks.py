"""EKS and Auto Scaling on one port of loopback: moto's server, and what it lacks laid over it.

moto keeps nodegroups, groups and instances, and writes most answers. Laid over it: signatures and parameters are
checked; a nodegroup is CREATING, UPDATING or DELETING for a time and takes no change meanwhile; updates can be asked
about; min, max and size are judged together; a removal below the minimum is refused; launches fail and are reported as
scaling activities and as a DEGRADED nodegroup. What AWS' documents do not say is as guessed as the driver is.

desiredSize "can be out-of-date for short periods of time", and resizes the group "whenever this parameter changes":
https://docs.aws.amazon.com/eks/latest/APIReference/API_NodegroupScalingConfig.html
Here it lags while machines start or leave. These keys of a pool's ``more`` select the other readings: with ``lags``, it
lags until an update sets it; with ``refreshes``, an update reads the group's size first.
"""

from __future__ import annotations

import re
import time
import uuid
from typing import TYPE_CHECKING, Any, ClassVar
from urllib.parse import parse_qsl
from xml.sax.saxutils import escape

from scaler.clients.clock import SystemClock
from tests.servers.base import CloudServer, FakePool, Reply

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from tests.servers import eks_moto
    from tests.servers.base import Nodes, Request
    from tests.servers.eks_spec import Call

LABEL = "eks.amazonaws.com/nodegroup"
NOT_ACTIVE = "Nodegroup cannot be updated as it is currently not in Active State"
_WRITES = {"CreateNodegroup", "UpdateNodegroupConfig", "DeleteNodegroup", "TerminateInstanceInAutoScalingGroup"}
VERSION = "1.31"
ROLE = "arn:aws:iam::123456789012:role/sso/operators"
_INSTANCE_TYPE = re.compile(r"[a-z]+\d[a-z-]*\.(nano|micro|small|medium|\d*x?large|metal)")
_NAMESPACE = "http://autoscaling.amazonaws.com/doc/2011-01-01/"
_ON_ALL = ("autoscaling:Describe", "ec2:Describe")
# https://github.com/aws-controllers-k8s/community/issues/2164
# https://github.com/terraform-aws-modules/terraform-aws-eks/issues/823
_TO_CREATE = {"iam:PassRole", "iam:GetRole", "iam:ListAttachedRolePolicies", "ec2:DescribeSubnets"}
_FAULTS = {
    "eks": {
        "throttle": (429, "ThrottlingException", "Rate exceeded"),
        "conflict": (409, "ResourceInUseException", NOT_ACTIVE),
        "quota": (400, "ResourceLimitExceededException", "Nodes per managed nodegroup limit exceeded"),
        "broken": (503, "ServiceUnavailableException", "Service Unavailable"),
    },
    "autoscaling": {
        "throttle": (400, "Throttling", "Rate exceeded"),
        "conflict": (400, "ScalingActivityInProgress", "Activity is in progress and blocks this request"),
        "quota": (400, "LimitExceeded", "You have already reached a limit"),
        "broken": (500, "InternalFailure", "An internal error occurred"),
    },
}


class NoNodes:
    """Where no cluster is given: machines become no Nodes."""

    def add(self, name: str, provider_id: str, labels: dict[str, str]) -> None: ...

    def remove(self, name: str) -> None: ...


class EksServer(CloudServer):
    """One cluster; there may be one server in a process, since moto keeps its clouds there."""

    kind: ClassVar[str] = "eks"
    sizes: ClassVar[tuple[str, ...]] = ("UpdateNodegroupConfig",)
    removals: ClassVar[tuple[str, ...]] = ("TerminateInstanceInAutoScalingGroup",)
    cluster, region = "prod", "eu-central-1"
    key, secret = "AKIDSCALERTESTS", "not-a-secret-of-anyone"

    def __init__(self, nodes: Nodes | None = None) -> None:
        # moto and botocore take seconds to import: only where there is a server of EKS.
        from tests.servers import eks_moto, eks_spec  # noqa: PLC0415

        super().__init__()
        self._refused, self._verify, self._spec = eks_spec.Refused, eks_spec.verify, eks_spec.Spec()
        self.moto = eks_moto.Moto(self.region, self.cluster)
        self.fleet: eks_moto.MotoFleet = eks_moto.MotoFleet(self.moto, nodes or NoNodes(), self.faults)
        self.reset()

    def variables(self) -> dict[str, object]:
        """Return what the inventory has of the cluster."""
        return {"kind": "eks", "region": self.region, "cluster_id": self.cluster}

    def environment(self, home: Path) -> dict[str, str]:
        """Return how the command line finds this server, and who it is there."""
        return {
            "AWS_ACCESS_KEY_ID": self.key,
            "AWS_SECRET_ACCESS_KEY": self.secret,
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": str(home / "aws-config"),
            "AWS_SHARED_CREDENTIALS_FILE": str(home / "aws-credentials"),
            "SCALER_ENDPOINT_EKS": self.url,
            "SCALER_ENDPOINT_AUTOSCALING": self.url,
            "SCALER_ENDPOINT_STS": self.url,
            "SCALER_ENDPOINT_IAM": self.url,
            "SCALER_ENDPOINT_EC2": self.url,
            "AWS_ENDPOINT_URL": self.url,
        }

    def wrong_credentials(self) -> dict[str, str]:
        """Return the credentials that AWS rejects."""
        return {"AWS_SECRET_ACCESS_KEY": "wrong"}

    def add_pool(self, name: str, size: int, **more: Any) -> FakePool:
        """Add a nodegroup with all its machines."""
        with self._lock:
            return self.fleet.put(FakePool(name, name, LABEL, name, size, **more))

    def requested_size(self, request: Request) -> int:
        """Return the size that an update asked for, -1 where it was of bounds alone."""
        return int(request.json["scalingConfig"].get("desiredSize", -1))

    def removed(self, request: Request) -> list[str]:
        """Return the instances that a request terminates."""
        return [value for name, value in parse_qsl(request.body.decode()) if name.startswith("InstanceId")]

    def reset(self) -> None:
        """Reset: a cluster without nodegroups, no record, no faults."""
        with self._lock:
            self.clear_record()
            self.moto.reset()
            self.fleet.pools.clear()
            self._updates: dict[str, dict[str, Any]] = {}
            self._tokens: dict[str, Any] = {}
            self.moto.eks.clusters[self.cluster].version = VERSION
            self.all_or_none = True
            """Whether one instance that is refused fails a request for several, which is not documented."""
            self.conditional: set[str] = set()
            """The actions that a policy allows only under a condition."""

    def suspended(self, pool: FakePool) -> set[str]:
        """Return the processes that are suspended in the nodegroup's group."""
        return self.moto.suspended(pool)

    def finish_all(self) -> None:
        """End all operations now."""
        self.fleet.finish_all()

    def action(self, request: Request) -> str:
        return self._spec.operation(request)

    def writes(self, request: Request) -> bool:
        return request.action in _WRITES

    def fault(self, fault: str, request: Request) -> Reply:
        service = "autoscaling" if _is_form(request) else "eks"
        return _refusal(service, *_FAULTS[service][fault])

    def wrong_in(self, reply: Reply, request: Request) -> str:
        return self._spec.wrong_in(reply.body, request)

    def respond(self, request: Request) -> Reply:
        service = "autoscaling" if _is_form(request) else "eks"
        try:
            self._verify(request, self.key, self.secret, self.region)
            call = self._spec.call(request)
            if (action := f"{call.service}:{call.operation}") in self.faults.denied:
                code = "AccessDeniedException" if service == "eks" else "AccessDenied"
                return _refusal(service, 403, code, f"User: {ROLE} is not authorized to perform: {action}")
            self._find_cluster(call)
            self.fleet.settle()
            self._sync_moto()
            own: Callable[[Call, Request], Reply] | None = getattr(self, f"_{call.operation}", None)
            return own(call, request) if own else self._moto(request)
        except self._refused as e:
            return _refusal(service, e.status, e.code, e.message, **e.more)

    def status(self, pool: FakePool) -> str:
        """Return EKS' word for what a nodegroup does."""
        if pool.state == "deleting":
            return "DELETING"
        issues = bool(pool.more["issues"])
        if pool.more.get("new"):
            if not pool.busy:
                pool.more["new"] = False
                pool.more["stillborn"] = issues
            else:
                return "CREATING"
        if pool.more.get("stillborn"):
            return "CREATE_FAILED"
        if self.fleet.now() < pool.more.get("until", 0):
            return "UPDATING"
        return "DEGRADED" if issues else "ACTIVE"

    def _sync_moto(self) -> None:
        """Let moto's nodegroups say what the fleet is; their size follows the groups' when these have come to rest."""
        for pool in self.fleet.pools.values():
            if not pool.busy and not pool.more.get("lags"):
                pool.more["desired"] = pool.target
            one = self.moto.nodegroup(pool.id)
            one.status = self.status(pool)
            one.health = {"issues": pool.more["issues"]}
            one.scaling_config = {"minSize": pool.min, "maxSize": pool.max, "desiredSize": pool.more["desired"]}

    def _moto(self, request: Request) -> Reply:
        answer = self.moto.respond(request)
        return answer._replace(headers={**answer.headers, "x-amzn-RequestId": str(uuid.uuid4())})

    def _find_cluster(self, call: Call) -> None:
        asked = call.params.get(
            "name" if call.operation in {"DescribeUpdate", "DescribeCluster"} else "clusterName", self.cluster
        )
        if asked != self.cluster:
            raise self._refused(404, "ResourceNotFoundException", f"No cluster found for name: {asked}.")

    def _pool(self, call: Call) -> FakePool:
        if call.params["clusterName"] != self.cluster:
            raise self._refused(
                404, "ResourceNotFoundException", f"No cluster found for name: {call.params['clusterName']}."
            )
        pool = self.fleet.pools.get(call.params["nodegroupName"])
        if pool is None:
            raise self._refused(
                404,
                "ResourceNotFoundException",
                f"No node group found for name: {call.params['nodegroupName']}.",
                clusterName=self.cluster,
                nodegroupName=call.params["nodegroupName"],
            )
        return pool

    def _judge(self, low: int, high: int, size: int) -> None:
        """Refuse as EKS does what does not go together."""
        wrong = ""
        if low > high:
            wrong = f"Minimum capacity {low} can't be greater than maximum size {high}"
        elif low > size:
            wrong = f"Minimum capacity {low} can't be greater than desired size {size}"
        elif size > high:
            wrong = f"desiredSize can't be greater than maxSize {high}"
        if wrong:
            raise self._refused(400, "InvalidParameterException", wrong)

    def _judge_machines(self, params: dict[str, Any]) -> None:
        """Refuse an unknown instance type, and any version but the cluster's: "the only accepted specified value"."""
        wrong = [
            f"instance type {each}" for each in params.get("instanceTypes", []) if not _INSTANCE_TYPE.fullmatch(each)
        ]
        wrong += [
            f"{name} {params[name]}"
            for name in ("version", "releaseVersion")
            if not params.get(name, VERSION).startswith(VERSION)
        ]
        # "Don't specify amiType" with a custom AMI, although users report that CUSTOM works:
        # https://docs.aws.amazon.com/eks/latest/APIReference/API_CreateNodegroup.html
        if params.get("amiType") == "CUSTOM":
            wrong.append("amiType CUSTOM")
        if wrong:
            raise self._refused(400, "InvalidParameterException", f"{wrong[0]} is not valid for Kubernetes {VERSION}")

    def _DescribeCluster(self, call: Call, request: Request) -> Reply:  # noqa: ARG002, N802
        return _json({"cluster": {"name": self.cluster, "status": "ACTIVE", "version": VERSION}})

    def _GetCallerIdentity(self, call: Call, request: Request) -> Reply:  # noqa: ARG002, N802
        return _result(call.operation, _xml({"Arn": "arn:aws:sts::123456789012:assumed-role/operators/ada"}))

    def _GetRole(self, call: Call, request: Request) -> Reply:  # noqa: ARG002, N802
        return _result(call.operation, f"<Role>{_xml({'RoleName': call.params['RoleName'], 'Arn': ROLE})}</Role>")

    def _SimulatePrincipalPolicy(self, call: Call, request: Request) -> Reply:  # noqa: ARG002, N802
        """Evaluate a policy that names its resources, as far as AWS allows that."""
        if call.params["PolicySourceArn"] != ROLE:
            raise self._refused(404, "NoSuchEntity", f"{call.params['PolicySourceArn']} cannot be found.")
        (arn,) = call.params.get("ResourceArns", ["*"])
        results = ""
        for action in call.params["ActionNames"]:
            named = arn.startswith(f"arn:aws:{action.partition(':')[0]}:") or action.startswith(_ON_ALL)
            denied = not named or {action, f"{action} {arn}"} & (self.faults.denied | self.conditional)
            result = _xml({"EvalActionName": action, "EvalDecision": "implicitDeny" if denied else "allowed"})
            missing = "<member>aws:ResourceTag/team</member>" if action in self.conditional else ""
            results += f"<member>{result}<MissingContextValues>{missing}</MissingContextValues></member>"
        return _result(call.operation, f"<EvaluationResults>{results}</EvaluationResults>")

    def _SuspendProcesses(self, call: Call, request: Request) -> Reply:  # noqa: N802
        if (name := call.params["AutoScalingGroupName"]) not in self.moto.scaling.autoscaling_groups:
            raise self._refused(400, "ValidationError", f"AutoScalingGroup name not found - {name}")
        return self._moto(request)

    _ResumeProcesses = _SuspendProcesses

    def _CreateNodegroup(self, call: Call, request: Request) -> Reply:  # noqa: N802 - AWS' name, as of those below
        token = call.params.get("clientRequestToken", "")
        if token not in self._tokens:
            scaling = {"minSize": 1, "maxSize": 2, "desiredSize": 2} | call.params.get("scalingConfig", {})
            low, high, size = scaling["minSize"], scaling["maxSize"], scaling["desiredSize"]
            self._judge(low, high, size)
            self._judge_machines(call.params)
            if denied := _TO_CREATE & self.faults.denied:
                raise self._refused(400, "InvalidRequestException", f"not authorized to perform: {min(denied)}")
            answer = self._moto(request)
            if answer.status >= 400:
                return answer
            name = call.params["nodegroupName"]
            one = self.moto.nodegroup(name)
            one.version, one.release_version = VERSION, f"{VERSION}.0-20260101"
            one.update_config = call.params.get("updateConfig")
            one.node_repair_config = call.params.get("nodeRepairConfig")
            pool = self.fleet.put(FakePool(name, name, LABEL, name, 0, low, high), created=True)
            pool.more["new"] = True
            self.fleet.want(pool, size)
            pool.more["desired"] = size
            self._tokens[token] = name
        self._sync_moto()
        where = f"/clusters/{self.cluster}/node-groups/{self._tokens[token]}"
        got = {name: value for name, value in request.headers.items() if name != "content-type"}
        asked = {**request.__dict__, "method": "GET", "path": where, "body": b"", "headers": got}
        return self._moto(type(request)(**asked))

    def _UpdateNodegroupConfig(self, call: Call, request: Request) -> Reply:  # noqa: ARG002, N802
        pool = self._pool(call)
        token = call.params.get("clientRequestToken", "")
        if token not in self._tokens:
            if self.status(pool) not in {"ACTIVE", "DEGRADED"}:
                raise self._refused(409, "ResourceInUseException", NOT_ACTIVE, nodegroupName=pool.id)
            asked = call.params.get("scalingConfig", {})
            known = pool.target if pool.more.get("refreshes") else pool.more["desired"]
            size = asked.get("desiredSize", known)
            low, high = asked.get("minSize", pool.min), asked.get("maxSize", pool.max)
            self._judge(low, high, size)
            pool.min, pool.max = low, high
            pool.more |= {"until": self.fleet.now() + self.fleet.seconds, "desired": size}
            names = {"minSize": "MinSize", "maxSize": "MaxSize", "desiredSize": "DesiredSize"}
            update = {
                "id": str(uuid.uuid4()),
                "status": "InProgress",
                "type": "ConfigUpdate",
                "params": [{"type": names[name], "value": str(value)} for name, value in asked.items()],
                "createdAt": SystemClock().now().timestamp(),
                "errors": [],
            }
            if size not in {known, pool.target}:
                self.fleet.want(pool, size)
            self._updates[str(update["id"])] = {"update": update, "pool": pool.id, "until": pool.more["until"]}
            self._tokens[token] = update
        return _json({"update": self._tokens[token]})

    def _DescribeUpdate(self, call: Call, request: Request) -> Reply:  # noqa: ARG002, N802
        kept = self._updates.get(call.params["updateId"])
        if kept is None or kept["pool"] != call.params.get("nodegroupName"):
            message = f"No update found for ID: {call.params['updateId']}"
            raise self._refused(404, "ResourceNotFoundException", message)
        update: dict[str, Any] = kept["update"]
        if update["status"] == "InProgress" and self.fleet.now() >= kept["until"]:
            update["status"] = "Successful"
        return _json({"update": update})

    def _DeleteNodegroup(self, call: Call, request: Request) -> Reply:  # noqa: N802
        pool = self._pool(call)
        if pool.state == "deleting":
            message = f"Nodegroup {pool.id} is being deleted"
            raise self._refused(409, "ResourceInUseException", message, nodegroupName=pool.id)
        self.fleet.delete(pool)
        self._sync_moto()
        asked = {**request.__dict__, "method": "GET"}
        return self._moto(type(request)(**asked))

    def _DescribeAutoScalingGroups(self, call: Call, request: Request) -> Reply:  # noqa: N802
        most = int(call.params.get("MaxRecords", 50))
        if most > 100 or len(call.params.get("AutoScalingGroupNames", [])) > most:
            raise self._refused(400, "ValidationError", f"only {most} names may be given")
        return self._moto(request)

    def _DescribeScalingActivities(self, call: Call, request: Request) -> Reply:  # noqa: ARG002, N802
        group, most = call.params.get("AutoScalingGroupName"), int(call.params.get("MaxRecords", 100))
        if most > 100:
            raise self._refused(400, "ValidationError", "MaxRecords may be 100")
        every = [activity for pool in self.fleet.pools.values() for activity in pool.more["activities"]]
        every = [activity for activity in every if group in {None, activity["AutoScalingGroupName"]}]
        at = int(call.params.get("NextToken", 0))
        shown = "".join(f"<member>{_xml(activity)}</member>" for activity in every[at : at + most])
        token = f"<NextToken>{at + most}</NextToken>" if at + most < len(every) else ""
        return _result("DescribeScalingActivities", f"<Activities>{shown}</Activities>{token}")

    def _TerminateInstanceInAutoScalingGroup(self, call: Call, request: Request) -> Reply:  # noqa: ARG002, N802
        lower = call.params["ShouldDecrementDesiredCapacity"]
        if "InstanceIds" not in call.params:
            activity = self._terminate(call.params.get("InstanceId", ""), lower=lower)
            return _result(call.operation, f"<Activity>{activity}</Activity>")
        names, group = call.params["InstanceIds"], call.params.get("AutoScalingGroupName")
        pool = next((each for each in self.fleet.pools.values() if self.moto.group(each).name == group), None)
        if pool is None or "InstanceId" in call.params:
            raise self._refused(400, "ValidationError", "InstanceIds requires AutoScalingGroupName, and no InstanceId")
        possible = {machine.id for machine in pool.alive} - self.faults.refuse
        if self.all_or_none and (set(names) - possible or (lower and pool.target - len(names) < pool.min)):
            raise self._refused(400, "ValidationError", "Not all instances can be terminated.")
        shown = "".join(f"<member>{self._terminate(name, lower=lower)}</member>" for name in names)
        return _result(call.operation, f"<Activities>{shown}</Activities>")

    def _terminate(self, name: str, *, lower: bool) -> str:
        """Terminate one instance, and return the activity."""
        found = self.fleet.machine(name)
        if not found or found[1].state not in {"starting", "running"}:
            message = f"Instance Id not found - No managed instance found for instance ID: {name}"
            raise self._refused(400, "ValidationError", message)
        pool, machine = found
        if name in self.faults.refuse:
            raise self._refused(400, "ValidationError", f"The instance {name} is not in a correct state.")
        if lower and pool.target <= pool.min:
            message = (
                f"Currently, desiredSize equals minSize ({pool.min}). Terminating instance without replacement will"
                " violate group's min size constraint. Either set shouldDecrementDesiredCapacity flag to false or"
                " lower group's min size."
            )
            raise self._refused(400, "ValidationError", message)
        self.fleet.leave(machine)
        pool.target -= 1 if lower else 0
        if not lower:
            self.fleet.want(pool, pool.target)
        activity = {
            "ActivityId": str(uuid.uuid4()),
            "AutoScalingGroupName": self.moto.group(pool).name,
            "Description": f"Terminating EC2 instance: {name}",
            "Cause": f"instance {name} was taken out of service in response to a user request",
            "StartTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
            "StatusCode": "InProgress",
            "Progress": "0",
        }
        return _xml(activity)


def _is_form(request: Request) -> bool:
    return request.headers.get("content-type", "").startswith("application/x-www-form-urlencoded")


def _json(body: Any) -> Reply:
    return Reply(200, body, {"x-amzn-RequestId": str(uuid.uuid4())})


def _refusal(service: str, status: int, code: str, message: str, **more: str) -> Reply:
    request = str(uuid.uuid4())
    if service == "eks":
        return Reply(status, {"message": message, **more}, {"x-amzn-ErrorType": code, "x-amzn-RequestId": request})
    blame = "Sender" if status < 500 else "Receiver"
    error = f"<Error><Type>{blame}</Type><Code>{code}</Code><Message>{escape(message)}</Message></Error>"
    body = f'<ErrorResponse xmlns="{_NAMESPACE}">{error}<RequestId>{request}</RequestId></ErrorResponse>'
    return Reply(status, body.encode(), {"Content-Type": "text/xml"})


def _result(operation: str, inner: str) -> Reply:
    about = f"<ResponseMetadata><RequestId>{uuid.uuid4()}</RequestId></ResponseMetadata>"
    result = f"<{operation}Result>{inner}</{operation}Result>{about}"
    body = f'<{operation}Response xmlns="{_NAMESPACE}">{result}</{operation}Response>'
    return Reply(200, body.encode(), {"Content-Type": "text/xml"})


def _xml(activity: dict[str, Any]) -> str:
    shown = {name: value for name, value in activity.items() if name[0].isupper()}
    return "".join(f"<{name}>{escape(str(value))}</{name}>" for name, value in shown.items())


SERVER = EksServer
