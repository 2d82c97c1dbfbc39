"""The test pods under a site's admission policies, through the commands that start them."""

from __future__ import annotations

import copy
from datetime import timedelta
from typing import TYPE_CHECKING

import pytest
from pydantic import ValidationError
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.model.clouds import MANAGED
from tests.fakes.kube import Status
from tests.messages import naming
from tests.unit.cli.admission import ADD, REMOVE, VERIFY, JsonObject, Site, site

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["site"]

COMMANDS = pytest.mark.parametrize("argv", [ADD, REMOVE, VERIFY], ids=lambda argv: argv[0])


def restricted(pod: JsonObject) -> bool:
    spec, security = pod["spec"], pod["spec"].get("securityContext", {})
    contexts = [security | each["securityContext"] for each in spec["containers"]]
    return not spec.get("hostNetwork") and all(
        each.get("runAsNonRoot") and each.get("seccompProfile") and each["capabilities"] == {"drop": ["ALL"]}
        for each in contexts
    )


def team(item: JsonObject) -> bool:
    return "team" in item["metadata"].get("labels", {})


POLICIES: dict[str, tuple[str, Callable[[JsonObject], object]]] = {
    "non-root": ("Pod", lambda pod: pod["spec"].get("securityContext", {}).get("runAsNonRoot")),
    "restricted": ("Pod", restricted),
    "read-only": (
        "Pod",
        lambda p: all(c["securityContext"].get("readOnlyRootFilesystem") for c in p["spec"]["containers"]),
    ),
    "limits": (
        "Pod",
        lambda p: all(c["resources"]["limits"].keys() == {"cpu", "memory"} for c in p["spec"]["containers"]),
    ),
    "probes": ("Pod", lambda pod: all("livenessProbe" in each for each in pod["spec"]["containers"])),
    "tolerations": ("Pod", lambda pod: all("key" in each for each in pod["spec"]["tolerations"])),
    "no-node-name": ("Pod", lambda pod: "nodeName" not in pod["spec"]),
    "no-seccomp": ("Pod", lambda pod: "seccompProfile" not in pod["spec"].get("securityContext", {})),
    "no-privileged-namespace": ("Namespace", lambda item: "privileged" not in item["metadata"]["labels"].values()),
    "no-network-policy": ("NetworkPolicy", lambda _: False),
    "no-node-port": ("Service", lambda service: service["spec"].get("type") != "NodePort"),
}


@COMMANDS
@pytest.mark.parametrize("name", POLICIES)
def test_a_common_policy_needs_no_setting(site: Site, name: str, argv: tuple[str, ...]) -> None:
    site.kube.add_dns()
    site.require(*POLICIES[name])
    findings = site.must_pass(*argv).get("findings", ())
    assert {each["cause"] for each in findings if each["kind"] != "note"} <= {"no-renewal-job", "no-service-proxy"}
    assert site.created_pods()


@pytest.mark.parametrize("how", ["--plan", "--yes"])
@pytest.mark.parametrize(
    ("argv", "kind", "setting"),
    [(ADD[:2], "Pod", "labels"), (REMOVE[:2], "Pod", "labels"), (ADD[:2], "Namespace", "namespace_labels")],
)
def test_a_refusal_comes_before_any_change_with_the_setting_that_helps(
    site: Site, kind: str, setting: str, argv: tuple[str, ...], how: str
) -> None:
    site.require(kind, team, "the label team is required")
    before = set(site.kube.objects)
    code, envelope = site.run(*argv, how)
    assert code == 4
    assert "the label team is required" in envelope["error"]["message"]
    assert f"verify_pods.{setting}" in envelope["error"]["hint"]
    assert (set(site.kube.objects), site.kube.evicted) == (before, [])
    site.configure(**{setting: {"team": "platform"}})
    site.must_pass(*argv, how)


def test_a_drain_continues_with_a_warning_if_no_namespace_may_be_created(site: Site) -> None:
    site.require("Namespace", lambda _: False)
    assert "was not checked" in site.must_pass(*REMOVE)["data"]["warnings"][0]


def test_a_webhook_that_is_down_refuses_the_plan_and_fails_the_check_before_the_drain(site: Site) -> None:
    down = Status(500, "InternalError", 'failed calling webhook "x.io"')
    site.kube.refuse = lambda request: down if request[:2] == ("create", "Pod") else None
    assert (site.run(*REMOVE[:2], "--plan")[0], site.run(*REMOVE)[0], site.kube.evicted) == (4, 9, [])


def test_a_webhook_without_support_for_dry_runs_refuses_no_plan(site: Site) -> None:
    status = Status(400, "BadRequest", 'admission webhook "x.io" does not support dry run')
    site.kube.refuse = lambda request: status if request[:2] == ("create", "Pod") else None
    site.must_pass(*ADD[:2], "--plan")


def test_a_namespace_without_its_service_account_yet_is_waited_for(site: Site) -> None:
    early = iter(["error looking up service account x/default"] * 50)
    site.kube.refuse = lambda request: next(early, None) if request[:2] == ("create", "Pod") else None
    site.must_pass(*ADD)


def test_a_plan_creates_nothing(site: Site) -> None:
    created = len(site.kube.ever)
    site.must_pass(*ADD[:2], "--plan")
    assert len(site.kube.ever) == created


def test_a_policy_for_the_namespace_default_alone_refuses_nothing(site: Site) -> None:
    site.require("Pod", lambda pod: pod["metadata"]["namespace"] != "default")
    site.must_pass(*ADD[:2], "--plan")
    site.must_pass(*ADD)


def test_a_policy_for_new_namespaces_alone_refuses_the_run_before_the_host_is_installed(site: Site) -> None:
    site.require("Pod", lambda pod: pod["metadata"]["namespace"] == "default")
    assert site.run(*ADD)[0] == 4
    assert not [each for each in site.kube.ever if each["metadata"]["name"] == "n3"]


@COMMANDS
def test_the_settings_reach_every_pod(site: Site, argv: tuple[str, ...]) -> None:
    toleration = {"key": "dedicated", "operator": "Equal", "value": "tests"}
    site.configure(
        annotations={"owner": "{{ ops }}"},
        tolerations=[toleration],
        spec={"priorityClassName": "low", "securityContext": {"runAsUser": 1234, "fsGroup": None}},
        container={"resources": {"requests": {"cpu": "20m"}}},
    )
    site.must_pass(*argv)
    assert site.created_pods()
    for pod in site.created_pods():
        spec = pod["spec"]
        assert pod["metadata"]["annotations"] == {"owner": "{{ ops }}"}
        assert (spec["tolerations"], spec["priorityClassName"]) == ([toleration], "low")
        assert spec["securityContext"].items() >= {"runAsUser": 1234, "runAsNonRoot": True}.items()
        assert "fsGroup" not in spec["securityContext"]
        assert spec["containers"][0]["resources"]["requests"]["cpu"] == "20m"


@COMMANDS
@pytest.mark.parametrize("exists", [True, False])
def test_the_sites_namespace_and_its_objects_stay(site: Site, argv: tuple[str, ...], *, exists: bool) -> None:
    def content() -> list[JsonObject]:
        return copy.deepcopy([item for key, item in site.kube.objects.items() if "platform" in key[1:]])

    if exists:
        site.kube.add("Namespace", "platform")
        site.kube.add("Service", "verify", "platform", spec={})
        site.kube.add("ConfigMap", "verify", "platform")
    before = content()
    site.configure(namespace="platform", namespace_labels={"team": "platform"})
    site.must_pass(*argv)
    assert {pod["metadata"]["namespace"] for pod in site.created_pods()} == {"platform"}
    if exists:
        assert content() == before
    else:
        assert [each["metadata"]["labels"] for each in content()] == [{"team": "platform"}]
    for policy in (each for each in site.kube.ever if each["kind"] == "NetworkPolicy"):
        assert "scaler.dev/run" in policy["spec"]["podSelector"]["matchLabels"]


def test_a_pod_of_the_site_does_not_count_as_one_that_started(site: Site) -> None:
    site.kube.add("Namespace", "platform")
    site.kube.add("Event", "shop.1", "platform", reason="Pulling")
    site.kube.pod_starts = lambda _: False
    site.configure(namespace="platform")
    assert (site.run(*REMOVE)[0], site.kube.evicted) == (9, [])


def test_what_a_killed_run_left_in_the_sites_namespace_is_deleted_once_it_is_old(site: Site) -> None:
    site.kube.add("Namespace", "platform")
    for run, hours in (("old", 3), ("new", 0)):
        pod = site.kube.add_pod(run, "n1", namespace="platform", labels={"app": "scaler-verify", "scaler.dev/run": run})
        pod["metadata"]["creationTimestamp"] = (site.kube.clock.now() - timedelta(hours=hours)).isoformat()
    site.configure(namespace="platform")
    site.must_pass(*VERIFY)
    assert site.kube.of("Pod").keys() == {"web", "new"}


def test_the_pods_keep_to_a_limit_range(site: Site) -> None:
    item = {
        "type": "Container",
        "min": {"memory": "100M"},
        "max": {"cpu": "200m"},
        "maxLimitRequestRatio": {"cpu": "4"},
    }
    site.kube.add("Namespace", "platform")
    site.kube.add("LimitRange", "sizes", "platform", spec={"limits": [item]})
    site.configure(namespace="platform")
    site.must_pass(*ADD)
    assert site.created_pods()[0]["spec"]["containers"][0]["resources"] == {
        "requests": {"cpu": "50m", "memory": "100000000"},
        "limits": {"cpu": "200m", "memory": "100000000"},
    }


@pytest.mark.parametrize(("used", "code"), [("8", 0), ("9", 4)])
def test_a_quota_needs_room_for_the_new_node_and_one_other(site: Site, used: str, code: int) -> None:
    site.kube.add("Namespace", "platform")
    site.kube.add("ResourceQuota", "small", "platform", spec={"hard": {"pods": "10"}}, status={"used": {"pods": used}})
    site.configure(namespace="platform")
    assert (site.run(*ADD[:2], "--plan")[0], site.run(*ADD)[0]) == (code, code)
    assert len(site.created_pods()) == (0 if code else 2)


def test_a_check_that_needs_refused_privileges_is_not_run(site: Site) -> None:
    site.require("Pod", restricted, "violates PodSecurity")
    argv = ("verify", "n1", "--checks", "join,full-mtu,host-reaches")
    code, envelope = site.run(*argv)
    data = envelope["data"]
    assert code == 2
    skipped = {each["check"]: each["reason"] for each in data["nodes"][0]["checks"] if each["outcome"] == "not run"}
    assert skipped.keys() == {"full-mtu", "host-reaches"}
    assert all("violates PodSecurity" in reason for reason in skipped.values())
    assert data["warnings"] == [naming("not run", "full-mtu, host-reaches")]
    assert "2 not run" in CliRunner().invoke(app, [*argv, "--cluster", "prod"]).stdout


@pytest.mark.parametrize(
    "wrong",
    [
        {"namespace": "scaler-verify-ours"},
        {"namespace": "Platform"},
        {"labels": {"app": "x"}},
        {"labels": {"team": "two words"}},
        {"labels": {"managed": True}},
        {"tolerations": [{"value": "x"}]},
        {"spec": {"hostNetwork": True}},
        {"lables": {}},
    ],
)
def test_a_wrong_setting_is_refused_also_for_a_managed_cluster(wrong: JsonObject) -> None:
    cloud = {"kind": "tke", "cluster_name": "prod", "region": "r", "cluster_id": "c", "admin_kubeconfig": "k"}
    MANAGED.validate_python({**cloud, "verify_pods": {"labels": {"team": 7}}})
    with pytest.raises(ValidationError, match="verify_pods"):
        MANAGED.validate_python({**cloud, "verify_pods": wrong})
