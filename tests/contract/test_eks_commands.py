"""Commands on nodegroups as AWS, eksctl and Terraform run them."""

from __future__ import annotations

import gzip
import hashlib
import json
from typing import TYPE_CHECKING, Any

import pytest

from tests.contract.eks_templates import aws, use_template
from tests.messages import naming

if TYPE_CHECKING:
    from tests.servers.rig import Rig

pytestmark = [pytest.mark.cloud, pytest.mark.parametrize("server", ["eks"], indirect=True)]

# eksctl drains by this label: https://github.com/eksctl-io/eksctl/blob/99984adb/pkg/apis/eksctl.io/v1alpha5/types.go
EKSCTL = "alpha.eksctl.io/nodegroup-name"
COPY = ("pool", "create", "web2", "--like", "web", "--size", "1")


def warnings(envelope: dict[str, Any]) -> str:
    return "\n".join(envelope["data"]["plan"]["warnings"])


def test_finds_the_cluster_autoscaler_of_a_group_that_is_not_named_after_its_pool(rig: Rig) -> None:
    group = "eks-5ebc0d1a-0000-1111-2222-333344445555"
    rig.provider.add_pool("old", 1, more={"group": group})
    rig.api.nodes.autoscaled(group)
    assert rig.run("scale", "--pool", "old", "--to", "2", "--plan", exit_code=5)["error"]["message"] == naming(group)
    rig.run("scale", "--pool", "web", "--to", "4", "--plan")


def test_a_replacement_has_its_own_name_for_eksctl_and_warns_of_the_old_stack(rig: Rig) -> None:
    web = aws(rig).moto.nodegroup("web")
    template = "k8s.io/cluster-autoscaler/node-template/label/"
    renamed = [EKSCTL, "eksctl.io/v1alpha2/nodegroup-name", "Name", template + EKSCTL]
    kept = {"team": "web", template + "pool": "web", "alpha.eksctl.io/cluster-name": "prod"}
    web.labels = {EKSCTL: "web", "pool": "web"}
    web.tags = dict.fromkeys(renamed, "web") | kept | {"aws:cloudformation:stack-name": "eksctl-prod-nodegroup-web"}
    result = rig.run("pool", "replace", "web", "web2", "--yes")
    copy = aws(rig).moto.nodegroup("web2")
    assert copy.labels == {EKSCTL: "web2", "pool": "web"}
    assert copy.tags == dict.fromkeys(renamed, "web2") | kept
    assert warnings(result) == naming("eksctl-prod-nodegroup-web", "role node")


def test_copies_a_nodegroup_of_terraform_with_its_own_image(rig: Rig) -> None:
    assert not warnings(rig.run(*COPY, "--plan"))
    template = use_template(rig, b"#!/bin/sh\n/etc/eks/bootstrap.sh prod --kubelet-extra-args --node-labels=team=web")
    aws(rig).moto.nodegroup("web").tags = {"ManagedBy": "terraform"}
    assert warnings(rig.run(*COPY, "--yes")) == naming("Terraform", template)


def test_refuses_a_copy_whose_user_data_labels_it_as_the_old_pool(rig: Rig) -> None:
    template = use_template(rig, gzip.compress(f"#cloud-config\n  NODE_LABELS=a=b,{EKSCTL}=web\n".encode()))
    for command in (COPY, ("pool", "replace", "web", "web2")):
        assert rig.run(*command, "--plan", exit_code=20)["error"]["message"] == naming(template, f"{EKSCTL}=web")
    rig.provider.faults.denied.add("ec2:DescribeLaunchTemplateVersions")
    assert warnings(rig.run(*COPY, "--plan")) == naming("DescribeLaunchTemplateVersions")


@pytest.mark.parametrize("refreshes", [False, True])
def test_lowers_the_maximum_while_the_desired_size_lags(rig: Rig, *, refreshes: bool) -> None:
    web = rig.pools["web"]
    web.more |= {"lags": True, "refreshes": refreshes}
    rig.run("scale", "--pool", "web", "--min", "1", "--max", "2", "--yes")
    assert (web.min, web.target, web.max, len(rig.ready(web))) == (1, 2, 2, 2)


@pytest.mark.parametrize("refreshes", [False, True])
def test_grows_back_to_a_desired_size_that_lags(rig: Rig, *, refreshes: bool) -> None:
    web = rig.pools["web"]
    web.more |= {"lags": True, "refreshes": refreshes}
    rig.run("scale", "--pool", "web", "--to", "2", "--yes")
    rig.run("scale", "--pool", "web", "--to", "3", "--yes")
    assert len(rig.ready(web)) == 3


def test_names_a_suspended_launch_instead_of_waiting(rig: Rig) -> None:
    group = aws(rig).moto.group(rig.pools["web"]).name
    aws(rig).moto.scaling.suspend_processes(group, ["Launch"])
    rig.wait_seconds = 10
    rig.write_inventory()
    error = rig.run("scale", "--pool", "web", "--to", "4", "--yes", exit_code=13)["error"]
    assert error["message"] == naming(group, "Launch")


def test_a_spot_shortage_is_insufficient_capacity(rig: Rig) -> None:
    # https://github.com/buildkite/elastic-ci-stack-for-aws/issues/851
    rig.pools["web"].more["sold_out"] = "Could not launch Spot Instances. UnfulfillableCapacity - none in {zone}."
    rig.provider.faults.sold_out = 1
    rig.run("scale", "--pool", "web", "--to", "4", "--yes", exit_code=17)


def test_check_names_the_permissions_that_eks_itself_uses_for_a_new_nodegroup(rig: Rig) -> None:
    role = "arn:aws:iam::123456789012:role/aws-service-role/eks-nodegroup.amazonaws.com"
    denied = {"iam:ListAttachedRolePolicies", "ec2:DescribeSubnets"}
    rig.provider.faults.denied |= {*denied, f"iam:GetRole {role}/AWSServiceRoleForAmazonEKSNodegroup"}
    checks = rig.run("pool", "check", exit_code=4)["data"]["checks"]
    assert {each["subject"] for each in checks if each["state"] == "failed"} == {*denied, "iam:GetRole"}
    rig.run(*COPY, "--yes", exit_code=13)


def test_uses_a_profile_of_aws_login(rig: Rig) -> None:
    session = "arn:aws:iam::123456789012:user/ada"
    (rig.home / "aws-config").write_text(f"[default]\nlogin_session = {session}\n")
    token = {
        "accessKeyId": rig.environment.pop("AWS_ACCESS_KEY_ID"),
        "secretAccessKey": rig.environment.pop("AWS_SECRET_ACCESS_KEY"),
        "sessionToken": "token",
        "accountId": "123456789012",
        "expiresAt": "2999-01-01T00:00:00Z",
    }
    assert rig.run("pool", "list", exit_code=14)["error"]["hint"] == naming("aws login")
    cache = rig.home / ".aws/login/cache" / f"{hashlib.sha256(session.encode()).hexdigest()}.json"
    cache.parent.mkdir(parents=True)
    cache.write_text(json.dumps({"accessToken": token, "refreshToken": "r", "dpopKey": "k", "clientId": "c"}))
    rig.run("pool", "list")


def test_a_growth_does_not_wait_for_an_instance_that_a_lifecycle_hook_holds(rig: Rig) -> None:
    web = rig.pools["web"]
    held = web.machines[0]
    rig.provider.fleet.leave(held)
    held.due += 3600
    web.target = 2
    rig.wait_seconds = 10
    rig.write_inventory()
    assert len(rig.run("scale", "--pool", "web", "--to", "4", "--yes")["data"]["added"]) == 2
