"""Check and build the request for a nodegroup that is a copy of another one."""

from __future__ import annotations

import base64
import email
import re
import zlib
from typing import TYPE_CHECKING, Any

from scaler.cloud import pool_tags
from scaler.cloud.driver_checks import must_match_name
from scaler.cloud.pool_tags import EKSCTL_LABEL
from scaler.cloud.providers.eks.responses import LABEL
from scaler.errors import CloudError, InputError, NotOfferedError, ScalerError
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.cloud.providers.eks.api import EksApi
    from scaler.model.pools import Pool, PoolSpec

# AWS accepts these fields in a launch template or in the nodegroup, never in both; EKS returns them for the nodegroup
# in any case.
_IN_TEMPLATE = frozenset({"diskSize", "remoteAccess"})
# EKS accepts only the cluster's version, which is the default, and only an image of that version.
_OF_CLUSTER = frozenset({"version", "releaseVersion"})
_CUSTOM = "CUSTOM"
_STACK = "aws:cloudformation:stack-name"
_OWNERS = re.compile(r"terraform|opentofu|pulumi|crossplane", re.IGNORECASE)
# As a flag of the kubelet, or as a key in TOML, YAML or JSON.
_LABEL = re.compile(rf"""({re.escape(LABEL)}|{re.escape(EKSCTL_LABEL)})[\\"' ]*[=:][\\"' ]*(\$|[\w-]+)""")
_COMMENT = re.compile(r"^[ \t]*#.*", re.MULTILINE)
_MAX_BYTES = 1 << 20


def request_for(api: EksApi, like: Pool, spec: PoolSpec) -> dict[str, Any]:
    """Return the fields of the new nodegroup; raises the errors of ``Cloud.check_copy``."""
    must_match_name(spec.name, r"[A-Za-z0-9][A-Za-z0-9_-]{0,62}", "use at most 63 letters, digits, '-' and '_'")
    original = api.describe(like.id)
    if original is None:
        raise CloudError(f"{like.name}: the nodegroup to copy does not exist")
    _must_not_be_in_template(original, like, spec)
    _must_accept_version_and_image(api, spec)
    copied = api.writable() - _OF_CLUSTER
    if original.get("launchTemplate"):
        copied -= _IN_TEMPLATE
    body = {name: value for name, value in original.items() if name in copied and value}
    if template := body.get("launchTemplate"):
        # EKS accepts either the ID or the name, and returns both.
        body["launchTemplate"] = {"id": template["id"], "version": template["version"]}
    # Customers cannot write AWS' own tags.
    tags = {key: value for key, value in original.get("tags", {}).items() if not key.startswith("aws:")}
    body["tags"] = pool_tags.tags_for(spec.name, like, tags)
    if labels := body.get("labels"):
        body["labels"] = pool_tags.labels_for(spec.name, labels)
    if body.get("amiType") == _CUSTOM:
        # By AWS' reference, a template with its own image must come without a type.
        del body["amiType"]
    body["nodegroupName"] = spec.name
    bounds = spec.bounds_like(like)
    # EKS' smallest maximum is 1.
    body["scalingConfig"] = {"minSize": bounds.min, "maxSize": max(bounds.max, 1), "desiredSize": spec.size}
    if spec.machine:
        body["instanceTypes"] = spec.machine.split(",")
    if spec.image:
        body["amiType"] = spec.image
    return body


def _must_accept_version_and_image(api: EksApi, spec: PoolSpec) -> None:
    if spec.version:
        version = api.version()
        if spec.version != version:
            raise InputError(
                f"--version {spec.version}: EKS creates nodegroups only with the cluster's version, which is {version}",
                hint=f"use --version {version}, or upgrade the control plane first",
            )
    if spec.image:
        images = [each for each in api.images() if each != _CUSTOM]
        if spec.image not in images:
            raise InputError(f"--image {spec.image}: not an AMI type of EKS", hint=f"one of {', '.join(images)}")


def must_not_label_as_other_pool(api: EksApi, like: Pool, request: Mapping[str, Any]) -> None:
    """Refuse the ``request`` for a copy if its launch template labels the nodes as those of another nodegroup."""
    try:
        labels = _template_labels(api, like, request)
    except ScalerError:
        # The plan warns of that.
        return
    for key, value in labels.items():
        if value != request["nodegroupName"]:
            raise NotOfferedError(
                f"the user data of launch template {request['launchTemplate']['id']} labels its nodes {key}={value}: "
                f"a drain of pool {value} would also drain the nodes of a copy",
                hint="create the new nodegroup with a launch template of its own, as eksctl create nodegroup does; "
                f"to move the pods there: scaler pool delete {like.name}",
            )


def warnings(api: EksApi, like: Pool, spec: PoolSpec) -> Iterator[Finding]:
    """Yield what a copy shares with ``like``, and could lose with it."""
    nodegroup = api.describe(like.id) or {}
    template = nodegroup.get("launchTemplate")
    if owner := _owner(nodegroup):
        shared = f"role {nodegroup['nodeRole'].rpartition('/')[2]}"
        if template:
            shared += f" and launch template {template['id']}"
        yield Finding.action(
            "pool-has-owner",
            f"pool {like.name} belongs to {owner}, which will not manage pool {spec.name}. Both pools use {shared}",
            fix=f"keep what they share when you delete pool {like.name} there",
        )
    try:
        _template_labels(api, like, nodegroup)
    except ScalerError as e:
        yield Finding.action(
            "launch-template-unread",
            f"cannot check that the launch template does not label new nodes as pool {like.name}: {e.message}",
            fix="check its user data, or allow ec2:DescribeLaunchTemplateVersions",
        )


def _template_labels(api: EksApi, like: Pool, nodegroup: Mapping[str, Any]) -> dict[str, str]:
    template = nodegroup.get("launchTemplate")
    return pool_labels(api.user_data(template["id"], template["version"]), like.name) if template else {}


def _owner(nodegroup: Mapping[str, Any]) -> str:
    """Return the tool that has created a nodegroup, as far as its tags show it."""
    tags = nodegroup.get("tags", {})
    by_eksctl = pool_tags.EKSCTL_LABEL in {*tags, *nodegroup.get("labels", {})}
    if _STACK in tags:
        return f"the CloudFormation stack {tags[_STACK]}" + (" of eksctl" if by_eksctl else "")
    if by_eksctl:
        return "a CloudFormation stack of eksctl"
    tool = _OWNERS.search(" ".join([*tags, *tags.values()]))
    return tool[0].capitalize() if tool else ""


def _must_not_be_in_template(nodegroup: Mapping[str, Any], like: Pool, spec: PoolSpec) -> None:
    """Refuse an option for a setting that the nodegroup takes from its launch template."""
    has_own_image = nodegroup.get("amiType") == _CUSTOM
    has_own_machine = nodegroup.get("launchTemplate") and not nodegroup.get("instanceTypes")
    conflicts = {
        "--machine": spec.machine and has_own_machine,
        "--version": spec.version and has_own_image,
        "--image": spec.image and has_own_image,
    }
    for option, is_conflict in conflicts.items():
        if is_conflict:
            raise NotOfferedError(
                f"{option}: the launch template of pool {like.name} determines this",
                hint="create a new version of the template, and apply it with aws eks update-nodegroup-version",
            )


def pool_labels(encoded: str, nodegroup: str) -> dict[str, str]:
    """Return the labels with a fixed name of a nodegroup in ``encoded``, the user data of ``nodegroup``."""
    text = _COMMENT.sub("", _decode(encoded))
    is_in_variable = re.search(
        rf"""^\s*(export |\$)?\w+ ?= ?["']?{re.escape(nodegroup)}(?![\w-])""", text, re.MULTILINE
    )
    labels = {}
    for key, value in _LABEL.findall(text):
        if value != "$":
            labels[key] = value
        elif is_in_variable:
            labels[key] = nodegroup
    return labels


def _decode(encoded: str) -> str:
    """Return the text, followed by that of its MIME parts, which can have encodings of their own."""
    try:
        whole = _unzip(base64.b64decode(encoded))
    except ValueError:
        return ""
    payloads = [part.get_payload(decode=True) for part in email.message_from_bytes(whole).walk()]
    parts = [_unzip(payload) for payload in payloads if isinstance(payload, bytes)]
    return b"\n".join([whole, *parts]).decode(errors="replace")


def _unzip(data: bytes) -> bytes:
    try:
        return zlib.decompressobj(wbits=zlib.MAX_WBITS | 16).decompress(data, _MAX_BYTES)
    except zlib.error:
        return data
