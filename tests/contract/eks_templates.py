"""Launch templates on the server of EKS."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING, cast

if TYPE_CHECKING:
    from tests.servers.eks import EksServer
    from tests.servers.rig import Rig


def aws(rig: Rig) -> EksServer:
    return cast("EksServer", rig.provider)


def use_template(rig: Rig, user_data: bytes) -> str:
    """Give ``web`` a launch template with its own image; return the template's ID."""
    data = {"UserData": base64.b64encode(user_data).decode()}
    template = aws(rig).moto.ec2.create_launch_template(rig.home.name, "", data, {})
    web = aws(rig).moto.nodegroup("web")
    web.launch_template = {"id": template.id, "name": template.name, "version": "1"}
    web.ami_type = "CUSTOM"
    return str(template.id)
