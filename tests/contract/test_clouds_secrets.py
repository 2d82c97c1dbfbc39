"""A cloud quotes marked credentials, passwords and user data; nothing that scaler prints or stores has them."""

from __future__ import annotations

import base64
import gzip
import os
from contextlib import chdir
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

import pytest

from scaler.clients.kube import Kube, resources
from tests.contract.eks_templates import use_template
from tests.contract.existing_servers import BOTH, cloud, ids
from tests.servers import aks, aks_entra, eks, gke, gke_wire, kubernetes, tke
from tests.unit.cli.marked_secrets import assert_no_secret, output_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.servers.base import Reply, Request
    from tests.servers.rig import Rig

pytestmark = pytest.mark.cloud

SCRIPT = "#!/bin/sh\njoin --with zqx_UserData\n"
ENCODED = base64.b64encode(SCRIPT.encode()).decode()
PASSWORD = "zqx_Passw0rd"
JOBS = "jobs: {grow: {schedule: daily, report: true, action: {do: scale, pool: web, to: 4}}}"
# The headers in which the SDKs send the tokens of temporary credentials.
TOKEN_HEADERS = ("x-acs-security-token", "x-amz-security-token", "x-tc-token")


def plant_ack(rig: Rig, server: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server.signatures, "secret", "zqx_Key")
    monkeypatch.setattr(server.signatures, "token", "zqx_Token")
    rig.environment |= {"ALIBABA_CLOUD_ACCESS_KEY_SECRET": "zqx_Key", "ALIBABA_CLOUD_SECURITY_TOKEN": "zqx_Token"}
    rig.pools["web"].more["kubernetes_config"]["user_data"] = ENCODED


def plant_aks(rig: Rig, _server: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(aks_entra, "SECRET", "zqx_Key")
    rig.environment["AZURE_CLIENT_SECRET"] = "zqx_Key"


def plant_eks(rig: Rig, server: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """The credentials are in a profile, as those of a role are nowhere in the environment."""
    monkeypatch.setattr(server, "secret", "zqx_InFile")
    del rig.environment["AWS_ACCESS_KEY_ID"], rig.environment["AWS_SECRET_ACCESS_KEY"]
    profile = f"aws_access_key_id = {server.key}\naws_secret_access_key = zqx_InFile\naws_session_token = zqx_Token"
    (rig.home / "aws-credentials").write_text(f"[default]\n{profile}\n")
    use_template(rig, SCRIPT.encode())


def plant_gke(rig: Rig, _server: Any, _monkeypatch: pytest.MonkeyPatch) -> None:
    rig.pools["web"].more["fields"] = {"config": gke.CONFIG | {"metadata": {"user-data": SCRIPT}}}


def plant_tke(rig: Rig, server: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tke, "_SECRET", "zqx_Key")
    rig.environment |= {"TENCENTCLOUD_SECRET_KEY": "zqx_Key", "TENCENTCLOUD_TOKEN": "zqx_Token"}
    native = tke.NATIVE | {"Lifecycle": {"PostInit": SCRIPT}}
    server.add_pool("fast", 1, more={"type": "Native", "native": native})


PLANT = {"ack": plant_ack, "aks": plant_aks, "eks": plant_eks, "gke": plant_gke, "tke": plant_tke}


def refusal(server: Any, request: Request, message: str) -> Reply:
    """Return the cloud's own form of an error."""
    replies = {
        "ack": lambda: server._error(400, "InvalidParameter", message),
        "aks": lambda: server._with_id(aks.Refused(400, "InvalidParameter", message).reply),
        "eks": lambda: eks._refusal("eks", 400, "InvalidParameterException", message),
        "gke": lambda: server._refused(request, gke_wire.RefusedError("INVALID_ARGUMENT", message)),
        "tke": lambda: server._refused("InvalidParameter", message),
    }
    reply: Reply = replies[server.kind]()
    return reply


@pytest.fixture
def planted(rig: Rig, server: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Rig]:
    """Mark the secrets, and let each fault of the cloud quote those that it has or gets."""
    PLANT[server.kind](rig, server, monkeypatch)

    def quote(_fault: str, request: Request) -> Reply:
        parts = ["the cloud quotes"]
        parts += [f"{name}:{request.headers[name]}" for name in TOKEN_HEADERS if name in request.headers]
        parts += [value for value in rig.environment.values() if value.startswith("zqx_")]
        parts += [each for each in [request.headers.get("authorization", "")] if each.startswith("Bearer ")]
        if server.kind != "aks" and "Create" in request.action:
            parts += [SCRIPT.splitlines()[-1], SCRIPT if server.kind == "gke" else ENCODED]
        return refusal(server, request, " ".join(parts))

    monkeypatch.setattr(server, "fault", quote)
    # This also loads the credentials.
    rig.run("pool", "list")
    with chdir(rig.home), patch.dict(os.environ, rig.environment, clear=True):
        yield rig


def scaler(command: str) -> str:
    return output_of(*command.split(), "--cluster", "prod")


def assert_nothing_left(rig: Rig, *outputs: str) -> None:
    """Search ``outputs``, the reports of all runs, the journals and records of jobs, and the shared journals."""
    runs = [journal.stem for journal in rig.home.glob("state/*/runs/*.jsonl")]
    texts = [*outputs, *(scaler(f"runs show {run} --html state/{run}.html") for run in runs)]
    texts += [path.read_text(errors="replace") for path in rig.home.glob("state/**/*") if path.is_file()]
    kube = Kube.connect(rig.api.kubeconfig)
    texts.append(str(kube.get(resources.CONFIG_MAPS, namespace="kube-system")))
    shared = kube.get(resources.SECRETS, namespace="kube-system", labels="scaler.dev/journal")
    journals = [gzip.decompress(base64.b64decode(each["data"]["journal.jsonl.gz"])).decode() for each in shared]
    assert "the cloud quotes" in "".join(journals)
    assert_no_secret(*texts, *journals)

    sent = {request.headers.get("authorization", "") for request in rig.provider.requests()}
    bearer_tokens = {header.removeprefix("Bearer ") for header in sent if header.startswith("Bearer ")}
    everything = "".join([*texts, *journals])
    assert [each for each in (*bearer_tokens, kubernetes.TOKEN, ENCODED) if each in everything] == []


def test_no_command_lets_out_credentials_or_user_data(planted: Rig) -> None:
    like = "fast" if planted.provider.kind == "tke" else "web"
    outputs = [scaler(command) for command in ("pool check", "pool show web --output json", "status", "inventory show")]
    outputs.append(scaler(f"pool replace {like} new --plan --verbose"))
    for command in ("scale --pool web --to 4 --output jsonl", f"pool create new --like {like} --size 1 --verbose"):
        planted.provider.faults.set("quota")
        outputs.append(scaler(f"{command} --yes"))
        assert "the cloud quotes" in outputs[-1]
    assert_nothing_left(planted, *outputs)


def test_a_failed_job_lets_out_no_credentials(planted: Rig) -> None:
    (planted.home / "inventories/prod/jobs.yaml").write_text(JOBS)
    planted.provider.faults.set("quota")
    output = scaler("job run grow")
    assert "the cloud quotes" in output
    assert_nothing_left(planted, output, scaler("job show grow"))


@BOTH
def test_the_password_of_a_failed_server_is_not_shown_by_later_commands(planted: Rig) -> None:
    (name,) = ids(planted, 1)
    (planted.home / "login").write_text(PASSWORD)
    cloud(planted).account.servers[name].fails = f"the cloud quotes password={PASSWORD}"
    outputs = [scaler(f"add-node {name} --pool web --password-file login --yes --verbose")]
    outputs += [scaler(command) for command in ("status", "pool show web", f"remove-node {name} --yes")]
    assert_nothing_left(planted, *outputs)
