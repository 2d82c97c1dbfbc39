"""Flags mean the same in each spelling that Go accepts."""

import pytest

from scaler.host.read.running import QUOTA
from scaler.install.reference.control_plane import from_flags


@pytest.mark.parametrize("argv", [["--quota-backend-bytes=8"], ["--quota-backend-bytes", "8"]])
def test_the_quota_of_etcd_is_read(argv: list[str]) -> None:
    assert QUOTA.findall("\n".join(["quota-backend-bytes=", "etcd", *argv])) == ["8"]


@pytest.mark.parametrize(("duration", "off"), [("8760h", "false"), ("8760h0m0s", "False"), ("525600m", "0")])
def test_durations_and_booleans_are_read(duration: str, off: str) -> None:
    found = from_flags(
        [{"cluster-signing-duration": duration, "allocate-node-cidrs": off}], network_daemonset=True, api_port=6443
    )
    assert (found.certificate_days, found.allocates_pod_cidrs) == (365, False)
