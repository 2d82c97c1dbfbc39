"""What a new cluster needs for the scored rules of the CIS benchmark 1.12, and what an earlier one keeps."""

from __future__ import annotations

import re
from typing import Any

import pytest
import yaml

from scaler import assets
from scaler.migrations.node_variables import profile_of
from scaler.model import profiles
from scaler.preflight.parity import planned
from tests.golden.templates import GOLDEN, MINORS, rendered

UNITS = "/etc/systemd/system"
CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
SET, UNSET = r".+", ""
# The pattern of each flag's value.
FLAGS = {
    "kube-apiserver": {
        "token-auth-file": UNSET,
        "disable-admission-plugins": UNSET,
        "service-account-lookup": UNSET,
        "authorization-mode": "Node,RBAC",
        "enable-admission-plugins": "NodeRestriction",
        "profiling": "false",
        "audit-log-maxage": "30",
        "audit-log-maxbackup": "10",
        "audit-log-maxsize": "100",
        "service-account-extend-token-expiration": "false",
        "tls-cipher-suites": r"(TLS_ECDHE_(ECDSA|RSA)_WITH_(AES_\d+_GCM_SHA\d+|CHACHA20_POLY1305),?)+",
        **dict.fromkeys(("kubelet-client-certificate", "kubelet-client-key", "kubelet-certificate-authority"), SET),
        **dict.fromkeys(("etcd-certfile", "etcd-keyfile", "etcd-cafile", "service-account-key-file"), SET),
        **dict.fromkeys(("tls-cert-file", "tls-private-key-file", "client-ca-file", "audit-log-path"), SET),
    },
    "kube-controller-manager": {
        "profiling": "false",
        "use-service-account-credentials": "true",
        "service-account-private-key-file": SET,
        "root-ca-file": SET,
        "feature-gates": UNSET,
        "bind-address": "127.0.0.1",
        "kubeconfig": "/etc/kubernetes/controller-manager.conf",
    },
    "kube-scheduler": {
        "profiling": "false",
        "bind-address": "127.0.0.1",
        "kubeconfig": "/etc/kubernetes/scheduler.conf",
    },
    "etcd": {
        **dict.fromkeys(("cert-file", "key-file", "peer-cert-file", "peer-key-file", "data-dir"), SET),
        **dict.fromkeys(("client-cert-auth", "peer-client-cert-auth"), "true"),
        **dict.fromkeys(("auto-tls", "peer-auto-tls", "config-file"), UNSET),
    },
    "kubelet": {"kubeconfig": "/var/lib/kubelet/kubeconfig", "config": "/var/lib/kubelet/config.yaml"},
}
PRIVATE = (
    *(f"{UNITS}/{name}.service" for name in FLAGS),
    "/etc/etcd/etcd.conf",
    "/etc/kubernetes/controller-manager.conf",
    "/etc/kubernetes/scheduler.conf",
    "/var/lib/kubelet/config.yaml",
)


def command(component: str, minor: str = "1.37", **changes: Any) -> tuple[str, ...]:
    unit = rendered(f"{component}/{component}.service", "3.5" if component == "etcd" else minor, **changes)
    return planned.planned_command(component, {f"{UNITS}/{component}.service": unit.encode()}, {}).argv


def role_files() -> dict[str, dict[str, Any]]:
    lists = []
    for component in FLAGS:
        role = component.replace("-", "_")
        defaults = yaml.safe_load((assets.PLAYBOOKS / "roles" / role / "defaults" / "main.yml").read_text())
        lists.append(defaults.get(f"_{role}_own") or defaults[f"_{role}_bundle"]["files"])
    return {file["dest"]: file for files in lists for file in files if isinstance(file, dict)}


@pytest.mark.parametrize("minor", [MINORS[0], MINORS[-1]])
@pytest.mark.parametrize("component", FLAGS)
def test_a_component_has_the_flags_of_the_scored_rules(component: str, minor: str) -> None:
    flags = dict(word[2:].split("=", 1) for word in command(component, minor)[1:])
    assert [name for name, value in FLAGS[component].items() if not re.fullmatch(value, flags.get(name, ""))] == []


def test_only_root_reads_the_files_that_kube_bench_checks() -> None:
    files = role_files()
    assert {(files[path]["mode"], files[path].get("owner", "root")) for path in PRIVATE} == {("0600", "root")}


@pytest.mark.parametrize("component", CONTROL_PLANE)
def test_no_unit_touches_the_directory_of_static_pods(component: str) -> None:
    assert "/etc/kubernetes/manifests" not in rendered(f"{component}/{component}.service", "1.37")


@pytest.mark.parametrize("minor", MINORS)
def test_the_kubelet_has_the_settings_of_the_rules(minor: str) -> None:
    config = yaml.safe_load(rendered("kubelet/config.yaml", minor))
    assert config["authentication"]["anonymous"] == {"enabled": False}
    assert config["authentication"]["x509"]["clientCAFile"]
    assert (config["authorization"]["mode"], config["readOnlyPort"]) == ("Webhook", 0)
    assert config["makeIPTablesUtilChains"] is config["rotateCertificates"] is True
    assert config["podPidsLimit"] > 0
    # Before 1.25 a kubelet refuses it without its feature gate.
    assert config.get("seccompDefault", False) is (minor >= "1.25")


@pytest.mark.parametrize(
    ("verb", "resource", "level"),
    [
        ("get", "pods/exec", "Metadata"),
        ("get", "pods/portforward", "Metadata"),
        ("get", "secrets", "Metadata"),
        ("list", "secrets", "Metadata"),
        ("delete", "pods", "Metadata"),
        ("get", "pods", "None"),
        ("update", "leases", "None"),
    ],
)
def test_the_audit_log_has_changes_exec_and_reads_of_secrets(verb: str, resource: str, level: str) -> None:
    def matches(rule: dict[str, Any]) -> bool:
        resources = [name for each in rule.get("resources", ()) for name in each["resources"]]
        return verb in rule.get("verbs", [verb]) and resource in (resources or [resource])

    rules = yaml.safe_load(rendered("kube-apiserver/audit-policy.yaml", "1.37"))["rules"]
    assert next(filter(matches, rules))["level"] == level


@pytest.mark.parametrize(
    "file",
    [*(f"{name}/{name}.service" for name in FLAGS), "kubelet/config.yaml", "kube-apiserver/audit-policy.yaml"],
)
def test_a_cluster_of_an_earlier_release_gets_the_files_of_that_release(file: str) -> None:
    text = rendered(file, "3.5" if file.startswith("etcd") else "1.37", scaler_profile=profiles.LEGACY)
    assert text == (GOLDEN / "legacy" / file.partition("/")[2]).read_text()


def test_a_cluster_of_an_earlier_release_keeps_its_paths_and_modes() -> None:
    files = [file | file["legacy"] for file in role_files().values() if "legacy" in file]
    assert {file["dest"]: file["mode"] for file in files} == {
        **{f"{UNITS}/{name}.service": "0644" for name in FLAGS},
        "/etc/etcd/etcd.yaml": "0644",
        "/etc/kubernetes/controller-manager.kubeconfig": "0600",
        "/etc/kubernetes/scheduler.kubeconfig": "0600",
    }


@pytest.mark.parametrize("component", ["etcd", "kube-scheduler", "kubelet"])
def test_a_profile_is_recognized_in_the_running_commands(component: str) -> None:
    new, old = command(component), command(component, scaler_profile=profiles.LEGACY)
    assert [profile_of({component: each}) for each in (new, old)] == [profiles.CIS, profiles.LEGACY]


def test_the_fields_of_etcds_file_become_flags_and_variables_and_never_both() -> None:
    config = {
        "peer-transport-security": {"trusted-ca-file": "/etc/etcd/both.crt", "allowed-cn": ["a b", 'c"$d']},
        "grpc-keepalive-timeout": 20_000_000_000,
        "election-timeout": 5000,
        "strict-reconfig-check": False,
        "listen-metrics-urls": None,
    }
    assert "--peer-trusted-ca-file=/etc/etcd/both.crt" in command("etcd", etcd_config=config)
    before, lines = (set(rendered("etcd/etcd.conf", "3.5", etcd_config=each).splitlines()) for each in ({}, config))
    assert lines - before == {
        r'ETCD_PEER_CERT_ALLOWED_CN="a b,c\"\$d"',
        "ETCD_GRPC_KEEPALIVE_TIMEOUT=20000000000ns",
        "ETCD_ELECTION_TIMEOUT=5000",
        "ETCD_STRICT_RECONFIG_CHECK=false",
    }
    assert {line.partition("=")[0] for line in before - lines} == {
        "ETCD_LISTEN_METRICS_URLS",
        "ETCD_STRICT_RECONFIG_CHECK",
    }
