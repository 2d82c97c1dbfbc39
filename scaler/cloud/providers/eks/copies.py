"""Check and build the request for a nodegroup that is a copy of another one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.cloud.driver_checks import must_match_name
from scaler.errors import CloudError, InputError, NotOfferedError

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.cloud.providers.eks.api import EksApi
    from scaler.model.pools import Pool, PoolSpec

# AWS accepts these fields in a launch template or in the nodegroup, never in both; EKS returns them for the nodegroup
# in any case.
_IN_TEMPLATE = frozenset({"diskSize", "remoteAccess"})
# EKS accepts only the cluster's version, which is the default, and only an image of that version.
_OF_CLUSTER = frozenset({"version", "releaseVersion"})
_CUSTOM = "CUSTOM"


def request_for(api: EksApi, like: Pool, spec: PoolSpec) -> dict[str, Any]:
    """Return the fields of the new nodegroup; raises the errors of ``Cloud.check_copy``."""
    must_match_name(spec.name, r"[A-Za-z0-9][A-Za-z0-9_-]{0,62}", "use at most 63 letters, digits, '-' and '_'")
    found = api.describe(like.id)
    if found is None:
        raise CloudError(f"{like.name}: the nodegroup to copy does not exist")
    _must_not_be_in_template(found, like, spec)
    if spec.version and spec.version != (version := api.version()):
        raise InputError(
            f"--version {spec.version}: EKS creates nodegroups only with the cluster's version, which is {version}",
            hint=f"use --version {version}, or upgrade the control plane first",
        )
    if spec.image and spec.image not in (images := [each for each in api.images() if each != _CUSTOM]):
        raise InputError(f"--image {spec.image}: not an AMI type of EKS", hint=f"one of {', '.join(images)}")
    copied = api.writable() - _OF_CLUSTER - (_IN_TEMPLATE if found.get("launchTemplate") else frozenset())
    body = {name: value for name, value in found.items() if name in copied and value}
    if template := body.get("launchTemplate"):
        # EKS accepts either the ID or the name, and returns both.
        body["launchTemplate"] = {"id": template["id"], "version": template["version"]}
    # Customers cannot write AWS' own tags.
    body["tags"] = {key: value for key, value in found.get("tags", {}).items() if not key.startswith("aws:")}
    body["nodegroupName"] = spec.name
    bounds = spec.bounds_like(like)
    # EKS' smallest maximum is 1.
    body["scalingConfig"] = {"minSize": bounds.min, "maxSize": max(bounds.max, 1), "desiredSize": spec.size}
    if spec.machine:
        body["instanceTypes"] = spec.machine.split(",")
    if spec.image:
        body["amiType"] = spec.image
    return body


def _must_not_be_in_template(found: Mapping[str, Any], like: Pool, spec: PoolSpec) -> None:
    custom = found.get("amiType") == _CUSTOM
    for option, fixed in (
        ("--machine", spec.machine and found.get("launchTemplate") and not found.get("instanceTypes")),
        ("--version", spec.version and custom),
        ("--image", spec.image and custom),
    ):
        if fixed:
            raise NotOfferedError(
                f"{option}: the launch template of pool {like.name} determines this",
                hint="create a new version of the template, and apply it with aws eks update-nodegroup-version",
            )
