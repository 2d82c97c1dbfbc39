"""Which files apply changes, what the plan shows of them, and what restarts or is drained."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.errors import IntegrityError, StepError
from scaler.network.cni import PLUGINS
from tests.messages import naming
from tests.unit.maintenance.settings.compare.installed import KUBELET, InstalledCluster

if TYPE_CHECKING:
    from pathlib import Path

HAPROXY = "/etc/haproxy/haproxy.cfg"
UNIT = "/etc/systemd/system/kubelet.service"
DUAL_STACK = {
    "node_ip6": "2001:db8::5",
    "node_pod_cidr": "10.244.7.0/24,fd00:0:0:7::/64",
    "host_accept_ra": ["net/ipv6/conf/ens5/accept_ra"],
}
NVIDIA = {"containerd": {"default_runtime_name": "nvidia", "runtimes": {"nvidia": {"options": {"BinaryName": "/n"}}}}}


def lines_of(result: Any) -> list[str]:
    return [line for file in result.change.files for line in file.lines]


@pytest.mark.parametrize(
    ("chosen", "variables"),
    [
        ({}, {}),
        ({"scaler_profile": "legacy"}, {"loadbalancer": "nginx", "vip": None}),
        ({"cni_masquerade": True, "reserve_resources": True}, {"loadbalancer": "local", "vip": None}),
        ({"kube_proxy_mode": "none"}, {"cni": "cilium"}),
        ({"kube_proxy_mode": ""}, {"kube_proxy_config": {"mode": "ipvs"}}),
        (DUAL_STACK, {"pod_cidr": "10.244.0.0/16,fd00::/56", "cni_routing": "bgp-mesh"}),
    ],
)
def test_hosts_with_their_own_values_are_equal(tmp_path: Path, chosen: Any, variables: Any) -> None:
    InstalledCluster(tmp_path, chosen, **variables).must_be_equal()


@pytest.mark.parametrize(
    ("changes", "name", "lines", "restarts"),
    [
        ({"kubelet_max_pods": 200}, "w1", ["-maxPods: 110", "+maxPods: 200"], {"node": ("kubelet.service",)}),
        (
            {"kubelet_config": {"logging": {"verbosity": 3}}},
            "w1",
            ["+logging.verbosity: 3"],
            {"node": ("kubelet.service",)},
        ),
        ({"cni_masquerade": True}, "w1", ["+--masquerade=10.244.0.0/16"], {"node": ("pod-routes.service",)}),
        (
            {"kube_apiserver_extra_args": {"v": 4}},
            "m1",
            ["---v=2", "+--v=4"],
            {"apiserver": ("kube-apiserver.service",)},
        ),
        ({"etcd_config": {"max-txn-ops": 256}}, "m1", ["+ETCD_MAX_TXN_OPS=256"], {"etcd": ("etcd.service",)}),
        ({"haproxy_maxconn": 9}, "lb1", ["-maxconn 20000", "+maxconn 9"], {"loadbalancer": ("haproxy.service",)}),
        ({"kubelet_config": {"maxPods": 110}}, "w1", ["+(only comments, layout or order)"], {"node": ()}),
    ],
)
def test_a_setting_changes_its_lines_and_restarts_its_unit(
    cluster: InstalledCluster, changes: Any, name: str, lines: list[str], restarts: object
) -> None:
    planned = cluster.compare(**changes)
    assert (lines_of(planned[name]), planned[name].change.restarts) == (lines, restarts)
    assert planned[name].change.drain_reason == ""
    # A step may be repeated.
    cluster.apply(planned, **changes)
    cluster.apply(planned, **changes)
    cluster.must_be_equal(**changes)


def test_an_older_program_and_a_wider_mode_are_corrected(cluster: InstalledCluster) -> None:
    cluster.write("w1", "/usr/local/bin/pod-routes", "#!/usr/bin/python3\npass\n")
    cluster.hosts["w1"]["files"][KUBELET]["mode"] = "0644"
    cluster.hosts["w1"]["files"]["/etc/containerd/config.toml"]["mode"] = "0600"
    result = cluster.compare()["w1"]
    assert lines_of(result) == [naming("program"), naming("0644"), naming("0600")]
    assert result.change.restarts == {"node": ("pod-routes.service",)}
    assert result.warnings == (naming("/etc/containerd/config.toml", "0600"),)


def test_only_the_files_of_removed_settings_are_deleted(tmp_path: Path) -> None:
    settings = {
        "containerd_proxy": "http://proxy:3128",
        "registry_mirrors": {"docker.io": ["https://mirror.example.com"]},
        "worker_files": {"/etc/motd": str(tmp_path / "admin")},
        "cni_plugins_version": "1.5.0",
        "images": ["pause/v3.9/linux-amd64/pause.tar"],
    }
    cluster = InstalledCluster(tmp_path, None, **settings)
    for name in settings:
        del cluster.variables[name]
    planned = cluster.compare()
    deleted = {file.path.rpartition("/")[2] for file in planned["w1"].change.files if file.action == "delete"}
    assert deleted == {"proxy.env", "scaler-proxy.conf", "hosts.toml", "motd"}
    assert planned["w1"].change.restarts == {"node": ("containerd.service",)}
    cluster.apply(planned)
    cluster.must_be_equal()


def test_a_users_file_belongs_to_the_component_that_names_it(tmp_path: Path) -> None:
    path = "/etc/kubernetes/cloud.ini"
    (tmp_path / "cloud").write_text("first")
    cluster = InstalledCluster(
        tmp_path,
        kube_apiserver_files={path: tmp_path / "cloud"},
        kube_controller_manager_extra_args={"cloud-config": path},
    )
    without_file = cluster.compare(kube_apiserver_files={})["m1"]
    assert (without_file.change.files, without_file.warnings) == ((), (naming(path, "kube-controller-manager"),))
    cluster.local_file("cloud", "second")
    planned = cluster.compare()
    assert planned["m1"].change.restarts == {"controllers": ("kube-controller-manager.service",)}
    cluster.local_file("cloud", "third")
    assert cluster.compare()["m1"].change != planned["m1"].change
    with pytest.raises(StepError, match=path):
        cluster.apply(planned)


def test_no_old_or_new_secret_is_shown(tmp_path: Path) -> None:
    def secrets(word: str) -> dict[str, Any]:
        return {
            "containerd_proxy": f"http://me:{word}@proxy:3128",
            "kubelet_environment": [f"ANYTHING={word} {word}", f"HTTPS_PROXY=http://me:{word}@proxy"],
            "kubelet_config": {"staticPodURLHeader": {"X-Login": [word]}},
            "kube_apiserver_extra_args": {"oidc-client-secret": f"a {word}", "oidc-issuer-url": f"https://a:{word}@b"},
        }

    cluster = InstalledCluster(tmp_path, **secrets("hunter1"))
    cluster.edit("lb1", "/etc/keepalived/keepalived.conf", "advert_int 1", "advert_int 1\nauth_pass hunter3")
    cluster.edit("lb1", HAPROXY, "mode tcp", "mode tcp\nstats auth admin:hunter4")
    shown = repr(cluster.compare(**secrets("hunter2"), overwrite_files=["*"]))
    assert "hunter" not in shown
    assert all(name in shown for name in ("ANYTHING", "oidc-client-secret", "auth_pass", "proxy.env", "X-Login"))


def test_an_edit_is_kept_until_the_inventory_changes_that_file_too(cluster: InstalledCluster) -> None:
    cluster.edit("w1", KUBELET, "failSwapOn: true", "failSwapOn: false")
    kept = cluster.compare()["w1"]
    assert (kept.change.files, kept.warnings, kept.conflicts) == ((), (naming(KUBELET),), ())

    changes = {"kubelet_max_pods": 200, "kubelet_extra_args": {"v": 3}, "cni_masquerade": True}
    conflicting = cluster.compare(**changes)["w1"]
    assert conflicting.conflicts == (naming(KUBELET, "-maxPods: 110", "+maxPods: 200", "overwrite_files"),)
    assert conflicting.change.restarts == {"node": ("pod-routes.service",)}
    assert "-failSwapOn: false" in lines_of(cluster.compare(**changes, overwrite_files=[KUBELET])["w1"])

    cluster.edit("w1", KUBELET, "maxPods: 110", "maxPods: 200")
    resolved = cluster.compare(**changes)["w1"]
    actions = {file.path: file.action for file in resolved.change.files}
    assert (resolved.conflicts, actions[UNIT], actions[KUBELET]) == ((), "change", "keep")


@pytest.mark.parametrize("overwritten", [[], [KUBELET]])
@pytest.mark.parametrize("comment", ["", "\n# by hand"])
def test_a_change_by_hand_needs_a_restart_until_its_service_has_read_it(
    cluster: InstalledCluster, comment: str, overwritten: list[str]
) -> None:
    cluster.variables.update(kubelet_max_pods=1, overwrite_files=overwritten)
    cluster.pods += [{"metadata": {"name": name, "namespace": "a"}, "spec": {"nodeName": "w1"}} for name in "ab"]
    cluster.edit("w1", KUBELET, "maxPods: 110", f"maxPods: 1{comment}")
    change = cluster.compare()["w1"].change
    assert (change.restarts, change.drain_reason) == ({"node": ("kubelet.service",)}, naming("pods"))
    cluster.hosts["w1"]["files"][KUBELET]["started_since"] = ["kubelet.service"]
    assert not cluster.compare()["w1"].change.restarts.get("node")


def test_a_change_by_hand_is_checked_before_its_restart(cluster: InstalledCluster) -> None:
    cluster.edit("w1", KUBELET, "maxPods: 110", "maxPods: 110\ncpuManagerPolicy: static")
    assert cluster.refusal(kubelet_config={"cpuManagerPolicy": "static"}) == naming("w1", "reserved")


@pytest.mark.parametrize(
    ("name", "path", "present", "former"),
    [
        ("lb1", HAPROXY, "192.0.2.11", "192.0.2.77"),
        ("lb1", "/etc/keepalived/keepalived.conf", "192.0.2.8", "192.0.2.77"),
        ("lb1", "/etc/keepalived/keepalived.conf", "192.0.2.10", "192.0.2.77"),
        ("m1", "/etc/kubernetes/kube-apiserver.env", "192.0.2.1:", "192.0.2.77:"),
        ("m1", "/etc/etcd/etcd.conf", "=existing", "=new"),
    ],
)
def test_new_members_or_a_new_vip_in_an_edited_file_restart_nothing(
    cluster: InstalledCluster, name: str, path: str, present: str, former: str
) -> None:
    cluster.write(name, path, cluster.text(name, path).replace(present, former))
    cluster.edit(name, path, former, present)
    assert cluster.compare()[name].change.restarts == {}


def test_an_edit_without_a_record_hides_no_change(cluster: InstalledCluster) -> None:
    cluster.write("lb1", HAPROXY, cluster.text("lb1", HAPROXY) + "listen ingress\n  bind *:80\n", edited=True)
    assert cluster.compare()["lb1"].conflicts == ()
    assert cluster.compare(haproxy_maxconn=9)["lb1"].conflicts == (naming(HAPROXY),)


def test_a_file_that_is_edited_after_the_plan_is_not_written(cluster: InstalledCluster) -> None:
    planned = cluster.compare(kubelet_max_pods=200)
    cluster.edit("w1", KUBELET, "failSwapOn: true", "failSwapOn: false")
    with pytest.raises(StepError, match=KUBELET):
        cluster.apply(planned, kubelet_max_pods=200)


def test_a_deleted_file_returns_with_the_hosts_values(cluster: InstalledCluster) -> None:
    path = "/var/lib/kube-proxy/config.yaml"
    text = cluster.hosts["w1"]["files"].pop(path)["text"]
    cluster.hosts["w1"]["deleted"] = {path: text}
    cluster.apply(cluster.compare())
    assert cluster.text("w1", path) == text


def test_a_drop_in_with_a_command_line_is_named(cluster: InstalledCluster) -> None:
    drop_in = {"path": f"{UNIT}.d/own.conf", "text": "[Service]\nExecStart=\nExecStart=/usr/local/bin/kubelet\n"}
    cluster.kubelet("w1")["files"] = [drop_in]
    assert cluster.compare(kubelet_extra_args={"v": 3})["w1"].warnings == (naming(drop_in["path"]),)


def test_plugins_follow_unless_others_have_replaced_them(tmp_path: Path) -> None:
    cluster = InstalledCluster(tmp_path, cni_plugins_version="1.4.0")
    with pytest.raises(IntegrityError, match="bridge"):
        cluster.compare(cni_plugins_version="1.5.0")
    cluster.local_file("manifest", "".join(f"{'1' * 64}  cni-plugins/v1.5.0/linux-amd64/{name}\n" for name in PLUGINS))
    cluster.write("w1", "/opt/cni/bin/portmap", "Calico's", edited=True)
    cluster.hosts["m1"]["architecture"] = "aarch64"
    planned = cluster.compare(cni_plugins_version="1.5.0")
    assert {file.path.rpartition("/")[2] for file in planned["w1"].change.files} == {*PLUGINS} - {"portmap"}
    assert (planned["w1"].warnings, planned["w1"].left_to_operator) == ((naming("/opt/cni/bin/portmap"),), ())
    assert (planned["m1"].change.files, planned["m1"].conflicts) == ((), (naming("arm64"),))


def test_an_archive_with_a_new_content_is_imported_again(tmp_path: Path) -> None:
    archive = "a/v1.0/linux-amd64/a.tar"
    cluster = InstalledCluster(tmp_path, images=[archive])
    cluster.local_file("manifest", f"{'0' * 64}  {archive}\n")
    cluster.must_be_equal()
    cluster.local_file("manifest", f"{'1' * 64}  {archive}\n")
    assert cluster.compare()["w1"].change.restarts == {"node": ("scaler-images.service",)}


def test_a_missing_route_reflector_is_a_difference(tmp_path: Path) -> None:
    cluster = InstalledCluster(tmp_path, cni_routing="bgp-reflector")
    assert cluster.compare(cni_reflector=True)["w1"].left_to_operator == (naming("label node w1"),)


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"kubelet_max_pods": 2}, ""),
        ({"kubelet_max_pods": 1}, naming("pods")),
        ({"reserve_resources": True}, ""),
        ({"kubelet_extra_args": {"kube-reserved": "cpu=1100m"}}, naming("cpu")),
        ({"kubelet_config": {"reservedSystemCPUs": "0-1"}}, naming("cpu")),
        ({"kubelet_config": {"topologyManagerPolicy": "none"}}, ""),
        ({"kubelet_config": {"topologyManagerPolicy": "restricted"}}, naming("topologyManagerPolicy")),
        ({"kube_proxy_mode": "iptables"}, naming("kube-proxy")),
        ({"containerd_config": {"plugins": {"io.containerd.grpc.v1.cri": NVIDIA}}}, naming("containerd")),
    ],
)
def test_a_node_is_drained_only_if_its_pods_need_it(cluster: InstalledCluster, changes: Any, reason: object) -> None:
    for name in ("a", "b"):
        containers = [{"name": name, "resources": {"requests": {"cpu": "500m"}}}]
        cluster.pods.append(
            {"metadata": {"name": name, "namespace": "a"}, "spec": {"nodeName": "w1", "containers": containers}}
        )
    assert cluster.compare(**changes)["w1"].change.drain_reason == reason


def test_an_interrupted_run_keeps_its_restart_and_its_drain(cluster: InstalledCluster) -> None:
    cluster.variables["kubelet_config"] = {"cpuManagerPolicy": "static", "reservedSystemCPUs": "0"}
    previous = {KUBELET: cluster.text("w1", KUBELET)}
    planned = cluster.compare()
    cluster.apply(planned)
    cluster.hosts["w1"].update(unfinished={"node": ["kubelet.service"]}, previous=previous)
    change = cluster.compare()["w1"].change
    assert change == planned["w1"].change.model_copy(update={"files": (), "unfinished": ("node",)})
    assert (change.drain_reason, change.stale_state_files) == (naming("CPU"), ("/var/lib/kubelet/cpu_manager_state",))


def test_a_file_that_an_edit_has_broken_can_be_overwritten(cluster: InstalledCluster) -> None:
    cluster.edit("w1", KUBELET, "maxPods: 110", "maxPods: [")
    cluster.variables["overwrite_files"] = [KUBELET]
    planned = cluster.compare()
    assert planned["w1"].change.restarts == {"node": ("kubelet.service",)}
    cluster.apply(planned)
    cluster.must_be_equal()


def test_a_former_endpoint_in_the_exceptions_of_the_proxy_is_corrected(tmp_path: Path) -> None:
    path = "/etc/containerd/proxy.env"
    cluster = InstalledCluster(tmp_path, containerd_proxy="http://proxy:3128")
    cluster.write("w1", path, cluster.text("w1", path).replace("192.0.2.10", "192.0.2.99"))
    planned = cluster.compare()
    assert planned["w1"].change.restarts == {"node": ("containerd.service",)}
    cluster.apply(planned)
    cluster.must_be_equal()


def test_the_check_script_of_an_older_release_is_replaced_without_a_reload(cluster: InstalledCluster) -> None:
    cluster.write("lb1", "/usr/local/libexec/scaler-check-api", "#!/usr/bin/python3\nolder()\n")
    restarts = {name: result.change.restarts for name, result in cluster.compare().items()}
    assert restarts == {"lb1": {"loadbalancer": ()}, "m1": {}, "w1": {}}
