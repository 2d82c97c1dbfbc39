"""A host with a BMC."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING, Any

import pytest

from scaler.model.power import Power
from tests.fakes import context
from tests.servers import bmc
from tests.servers.bmc import PASSWORD

if TYPE_CHECKING:
    from scaler.model.inventory import Host

Variables = dict[str, Any]
needs_ipmitool = pytest.mark.skipif(not shutil.which("ipmitool"), reason="make test-system installs ipmitool")
LOGIN = {"power_user": bmc.USER, "power_password": PASSWORD}


def host(variables: Variables, name: str = "n1", **more: Any) -> Host:
    return context.host(name, 11).model_copy(update={"power": Power.model_validate(variables | more)})
