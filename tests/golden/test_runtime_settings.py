"""From an inventory with containerd_config, registries and worker_files to the files of its hosts."""

from __future__ import annotations

import ast
import base64
import json
import random
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest
import trustme
import yaml
from ansible.parsing.dataloader import DataLoader

from scaler import assets
from scaler.clients.ansible import playbooks
from scaler.clients.local.process import run
from scaler.errors import InputError
from scaler.inventory import reading, role_files
from scaler.model import containerd_config
from scaler.model.inventory import Connection, Host
from scaler.model.registries import PASSWORDS_PATH
from scaler.preflight import disk
from scaler.setup import show
from tests.messages import naming
from tests.node_settings import CRI, IMAGES, RUNTIME, VERSION_2, VERSION_3, cluster_with, files_of

CONFIG = "/etc/containerd/config.toml"
LOGIN = {"username": "nodes", "password": "hunter2"}
GOLDEN = Path(__file__).with_name("runtime_settings")


def cri(**settings: Any) -> dict[str, Any]:
    return {"containerd_config": {"plugins": {CRI: settings}}}


def login_in(files: dict[str, role_files.RoleFile]) -> str:
    (plugin,) = tomllib.loads(files[PASSWORDS_PATH].content.decode())["plugins"].values()
    return base64.b64decode(plugin["registry"]["configs"]["r.test"]["auth"]["auth"]).decode()


@pytest.mark.parametrize("config", [VERSION_2, VERSION_3])
@pytest.mark.parametrize("version", ["1.7.0", "2.1.0"])
def test_both_forms_give_the_files_of_the_installed_version(tmp_path: Path, version: str, config: object) -> None:
    cluster = cluster_with(tmp_path, containerd_version=version, containerd_config=config, registries={"r.test": LOGIN})
    files = files_of(cluster, "n1")
    for path in (CONFIG, PASSWORDS_PATH):
        assert files[path].content == (GOLDEN / f"{version}-{Path(path).name}").read_bytes()
    assert (files[PASSWORDS_PATH].mode, files[PASSWORDS_PATH].secret) == ("0600", True)


@pytest.mark.parametrize(("name", "master"), [("g1", False), ("g1", True), ("m1", True), ("n1", False)])
def test_the_checks_see_the_configuration_that_the_host_gets(tmp_path: Path, name: str, *, master: bool) -> None:
    cluster = cluster_with(tmp_path, pools={"gpu": {"containerd_config": VERSION_2}}, registries={"r.test": LOGIN})
    checked = role_files.render_containerd_config(cluster, cluster.hosts()[name], master=master)
    # A host that becomes a master leaves its pool.
    assert checked.encode() == files_of(cluster, "m1" if master else name)[CONFIG].content
    assert ("nvidia" in checked) == (name == "g1" and not master)


def test_any_text_stays_text(tmp_path: Path) -> None:
    generator = random.Random(1)  # noqa: S311
    for _ in range(10):
        text = "a" + "".join(generator.choices("\"'\\\n\t#=[]{}%$:ä😀 ", k=20)) + "z"
        registries = {"r.test": LOGIN | {"password": text}}
        files = files_of(
            cluster_with(tmp_path, registries=registries, containerd_config={"timeouts": {text: text}}), "n1"
        )
        assert tomllib.loads(files[CONFIG].content.decode())["timeouts"] == {text: text}
        assert login_in(files) == f"nodes:{text}"


def test_only_the_workers_of_a_pool_get_its_values(tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(b"\xff{{ x }}\r\n")
    ca = trustme.CA()
    saved = b"\xef\xbb\xbf" + ca.cert_pem.bytes().replace(b"\n", b"\r\n") + ca.private_key_pem.bytes()
    (tmp_path / "ca.pem").write_bytes(saved)
    pool = {
        "kubelet_config": {"evictionHard": {"nodefs.available": "5%"}, "podPidsLimit": None},
        "containerd_config": VERSION_3,
        "registries": {"r.test": {"username": "gpu", "password": "other\n"}},
        "registry_mirrors": {"docker.io": "https://r.test"},
        "worker_files": {"/etc/a": None, "/etc/b": {"src": "file", "mode": "0755", "units": ["b.service"]}},
    }
    cluster = cluster_with(
        tmp_path,
        pools={"gpu": pool},
        kubelet_config={"evictionHard": {"memory.available": "1Gi"}},
        registries={"r.test": LOGIN | {"ca": "ca.pem"}},
        worker_files={"/etc/a": "file"},
        **cri(max_concurrent_downloads=1),
    )

    files = files_of(cluster, "g1")
    kubelet = yaml.safe_load(files["/var/lib/kubelet/config.yaml"].content)
    assert kubelet["evictionHard"] == {"memory.available": "1Gi", "nodefs.available": "5%"}
    assert "podPidsLimit" not in kubelet
    assert b"max_concurrent_downloads = 7" in files[CONFIG].content
    assert login_in(files) == "gpu:other"
    assert files["/etc/containerd/certs.d/r.test/ca.crt"].content == ca.cert_pem.bytes()
    assert b"r.test/ca.crt" in files["/etc/containerd/certs.d/docker.io/hosts.toml"].content
    assert "/etc/a" not in files
    added = files["/etc/b"]
    assert (added.content, added.mode, added.units) == (b"\xff{{ x }}\r\n", "0755", ("b.service",))
    for name in ("m1", "n1"):
        others = files_of(cluster, name)
        assert (login_in(others), others["/etc/a"].mode, "/etc/b" in others) == ("nodes:hunter2", "0600", False)
    typed = Host(name="g2", connection=Connection(address="127.0.0.32"), pool="gpu")
    assert "/data/containerd" in disk.paths(cluster, typed, None)
    assert "/data/containerd" not in disk.paths(cluster, typed, None, master=True)


def test_no_value_that_is_printed_or_stored_has_the_password(tmp_path: Path) -> None:
    cluster = cluster_with(tmp_path, registries={"r.test": LOGIN}, pools={"gpu": {"registries": {"s.test": LOGIN}}})
    public = [file.content for file in files_of(cluster, "g1").values() if not file.secret]
    shown = show.data(reading.inspect(tmp_path))
    text = repr([cluster, cluster.model_dump_json(), cluster.variables_of(cluster.standby[0]), shown, public])
    assert "s.test" in text
    assert "hunter2" not in text
    assert base64.b64encode(b"nodes:hunter2").decode() not in text


def test_a_password_from_the_environment_is_needed_only_for_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = cluster_with(tmp_path, registries={"r.test": LOGIN | {"password": "{{ lookup('env', 'R_LOGIN') }}"}})
    with pytest.raises(InputError, match="R_LOGIN"):
        files_of(cluster, "n1")
    monkeypatch.setenv("R_LOGIN", "{{ x }}")
    assert login_in(files_of(cluster, "n1")) == "nodes:{{ x }}"


@pytest.mark.parametrize("in_pool", [False, True])
@pytest.mark.parametrize(
    ("variables", "cause"),
    [
        ({"containerd_config": {"rot": "/data"}}, "rot is unknown"),
        ({"containerd_config": {"root": "data"}}, "absolute path"),
        ({"containerd_config": {"imports": "a.toml"}}, "a list"),
        ({"containerd_config": {"disabled_plugins": [CRI]}}, "kubelet needs"),
        ({"containerd_config": {"plugins": {"cri": {"a": 1}}}}, CRI),
        ({"containerd_config": {"plugins": {f"{CRI}.containerd": {"a": 1}}}}, "dots"),
        ({"containerd_config": {"plugins": {IMAGES: {"use_local_image_pull": True}}}}, "2.0"),
        ({"containerd_config": {"plugins": {IMAGES: {"pinned_images": {"sandbox": "a"}}}}}, "pause_image"),
        ({"containerd_config": {"plugins": {RUNTIME: {"cni": {"conf_dir": "/a"}}}}}, "conf_dir"),
        (cri(containerd={"default_runtime_name": "nvidia"}), "nvidia"),
        (cri(containerd={"runtimes": {"nvidia": {"options": {"SystemdCgroup": False}}}}), "cgroup_driver"),
        (cri(containerd={"runtimes": ["nvidia"]}), "runtimes"),
        (cri(registry={"configs": {"r.test": {"auth": LOGIN}}}), "set registries"),
        ({"containerd_config": 'password = "hunter2"'}, "dict"),
        ({"registries": [LOGIN]}, "dict"),
        ({"registries": {"r.test": "nodes:hunter2"}}, "dict"),
        ({"registries": {"https://r.test": LOGIN}}, "name of a registry"),
        ({"registries": {"r.test": {"password": "hunter2"}}}, "username"),
        ({"registries": {"r.test": {"token": "hunter2"}}}, "token"),
        ({"registries": {"r.test": LOGIN | {"password": "hunter2{{ absent }}"}}}, "cannot be evaluated"),
        ({"registries": {"r.test": LOGIN | {"password": 123}}}, "quotes"),
        ({"registries": {"r.test": {"ca": "hosts.ini"}}}, "no certificate"),
        ({"registrie": {"r.test": LOGIN}}, "registrie"),
        ({"worker_files": {"/etc/a": "absent"}}, "missing"),
        ({"worker_files": {"/etc/a": "large"}}, "1 MiB"),
        ({"worker_files": {"/etc/containerd": "hosts.ini"}}, "scaler"),
        ({"worker_files": {"/etc/a/../b": "hosts.ini"}}, "absolute path"),
        ({"worker_files": {"/etc/a": {"src": "hosts.ini", "mode": 0o644}}}, "quotes"),
        ({"worker_files": {"/etc/a": {"src": "hosts.ini", "units": ["etcd.service"]}}}, "control plane"),
    ],
)
def test_a_mistake_is_refused_without_the_password(
    tmp_path: Path, variables: dict[str, Any], cause: str, *, in_pool: bool
) -> None:
    with (tmp_path / "large").open("wb") as file:
        file.truncate(2 << 20)
    written = {"pools": {"gpu": variables}} if in_pool else variables
    with pytest.raises(InputError) as refused:
        files_of(cluster_with(tmp_path, **written), "g1")
    message = refused.value.with_hint.replace(str(tmp_path), "")
    assert cause in message
    assert "hunter2" not in message


@pytest.mark.parametrize("variables", [{}, {"registries": {"s.test": LOGIN}}])
def test_registries_of_one_group_are_refused(tmp_path: Path, variables: dict[str, Any]) -> None:
    cluster_with(tmp_path, **variables)
    (tmp_path / "group_vars/workers.yml").write_text(json.dumps({"registries": {"r.test": LOGIN}}))
    with pytest.raises(InputError) as refused:
        reading.read(tmp_path)
    assert refused.value.message == naming("registries", "n1", "m1")
    assert "hunter2" not in refused.value.message


def test_an_adopted_cluster_refuses_what_it_would_ignore(tmp_path: Path) -> None:
    pools = {"gpu": {"kubelet_config": {"maxPods": 9}}}
    with pytest.raises(InputError) as refused:
        cluster_with(tmp_path, worker_model="layout", pools=pools, containerd_config=VERSION_2)
    assert refused.value.message == naming("containerd_config", "pools.gpu.kubelet_config")


def test_worker_files_cannot_replace_any_file_of_the_roles(tmp_path: Path) -> None:
    variables = {
        "runtime_source": "store",
        **dict.fromkeys(("containerd_version", "runc_version", "cni_plugins_version"), "1.7.0"),
        "containerd_proxy": "127.0.0.1:3128",
        "registry_mirrors": {"docker.io": "https://r.test"},
        "loadbalancer": "local",
        "cni_routing": "bgp-mesh",
    }
    cluster = cluster_with(tmp_path, **variables)
    worker = role_files.render(cluster, cluster.workers[0], "worker", {"node_pod_cidr": "10.244.1.0/24"})
    master = role_files.render(cluster, cluster.masters[0], "master", {})
    paths = {file.path for file in worker.files + master.files} | worker.unrendered_paths | master.unrendered_paths
    for path in paths:
        with pytest.raises(InputError, match=r"belongs to scaler|scaler writes"):
            files_of(cluster_with(tmp_path, worker_files={path: "hosts.ini"}, **variables), "n1")


def test_only_another_root_or_snapshotter_is_a_change_of_storage() -> None:
    native = f'[plugins."{CRI}".containerd]\nsnapshotter = "native"'
    assert containerd_config.storage_change("", 'root = "/data"') == naming("/var/lib/containerd", "/data")
    assert containerd_config.storage_change(native, "") == naming("native", "overlayfs")
    assert not containerd_config.storage_change(native, f'[plugins."{IMAGES}"]\nsnapshotter = "native"')


@pytest.mark.ansible
@pytest.mark.quick
def test_a_playbook_by_hand_sends_the_same_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("R_LOGIN", "hunter2")
    trustme.CA().cert_pem.write_to_path(tmp_path / "ca.pem")
    pool = {
        "kubelet_config": {"maxPods": 9},
        "containerd_config": VERSION_3,
        "registries": {"r.test": LOGIN | {"password": "{{ lookup('env', 'R_LOGIN') }}"}, "s.test": None},
        "registry_mirrors": {"docker.io": "https://r.test"},
        "worker_files": {"/etc/a": None, "/etc/b": "ca.pem"},
    }
    registries = {"r.test": {"ca": "ca.pem"}, "s.test": LOGIN}
    cluster = cluster_with(tmp_path, pools={"gpu": pool}, registries=registries, worker_files={"/etc/a": "ca.pem"})
    variables = {
        "node_pod_cidr": "10.244.1.0/24",
        "kube_proxy_mode": "iptables",
        "scaler_profile": "cis",
        "cni_masquerade": True,
        "reserve_resources": True,
    }
    expected = role_files.render(cluster, cluster.standby[0], "worker", variables)
    cluster.settings.binaries_manifest.write_text(
        "".join(f"{'0' * 64}  {name}\n" for name in expected.binaries.values())
    )
    # In place of the host's Python: it saves the request, and changes nothing.
    (tmp_path / "recorder").write_text('cat > "$0.request"; echo {}')
    variables |= {
        "binaries": str(tmp_path),
        "ca_certificate": str(tmp_path / "ca.pem"),
        "ansible_connection": "local",
        "ansible_python_interpreter": f"sh {tmp_path}/recorder",
    }
    command = [str(Path(sys.executable).with_name("ansible-playbook")), str(assets.PLAYBOOKS / "worker_install.yml")]
    options = ["-i", str(cluster.hosts_file), "--limit", "g1", "--check", "-vvv", "-e", json.dumps(variables)]

    done = run([*command, *options], env={"ANSIBLE_CONFIG": str(assets.PLAYBOOKS / "ansible.cfg")}, check=False)

    assert done.status == 0, done.out
    assert "hunter2" not in done.out
    request = (tmp_path / "recorder.request").read_text().partition("\n")[0].removeprefix("REQUEST = ")
    entries = json.loads(ast.literal_eval(request))["params"]["files"]
    sent = {entry["dest"]: entry["content"] for entry in entries if entry["dest"] not in expected.unrendered_paths}
    assert sent == {file.path: base64.b64encode(file.content).decode() for file in expected.files}


@pytest.mark.parametrize("password", ["=", "<<", "*", "007\n", "yes\n", "2020-01-01 10:00:00.5", "{{ a }}\x1b😀"])
def test_ansible_reads_any_password_as_text(tmp_path: Path, password: str) -> None:
    playbooks._yaml().dump(playbooks._unsafe({"password": password}), tmp_path / "inventory.yml")
    assert DataLoader().load((tmp_path / "inventory.yml").read_text()) == {"password": password}
