from __future__ import annotations

import tempfile
from pathlib import Path

import pytest
import yaml
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from scaler.errors import InputError, PreflightError
from scaler.host.read import files as files_script
from scaler.install.reference import stored
from scaler.install.reference.build import differences
from scaler.install.reference.bundle import with_renewal
from scaler.model import node_marks
from scaler.model.state import Node
from scaler.model.worker_model import NodeValues
from scaler.network.pod_cidrs import choose
from tests.messages import naming
from tests.unit.install.reference.workers import CONFIG, OTHER, UNIT, model_of, worker
from tests.vault import encrypt, give_password

NEW = NodeValues("new", "10.0.0.9", "", "10.244.9.0/24")


def test_the_majority_is_the_reference_and_the_exception_waits_for_the_operator() -> None:
    workers = worker(1, "gpu"), worker(2, "plain"), worker(3, "plain")
    model = model_of(*workers)
    assert (model.reference, model.verified) == ("n2", ("n2", "n3"))
    assert model.undecided == (naming("n1", OTHER, "'gpu'", "'plain'"),)
    assert model_of(*workers, reference="n1").undecided == ()
    with pytest.raises(InputError, match=r"\bn7\b"):
        model_of(*workers, reference="n7")


def test_lists_longer_addresses_and_templates_of_others_stay() -> None:
    def text(number: int) -> str:
        return f"NO_PROXY=n1,n2,10.0.0.1\nbind 10.0.0.{number} via 10.0.0.11 {{{{ .PodCIDR }}}} {{% x %}}"

    assert model_of(worker(1, text(1)), worker(2, text(2))).rendered(NEW, {})[OTHER] == text(9)


@pytest.mark.parametrize("pattern", ["10.0.0.{}", "worker-10.0.0.{}", "n{}.example.com"])
def test_name_and_address_are_kept_apart(pattern: str) -> None:
    model = model_of(*(worker(number, name=pattern.format(number)) for number in (1, 2)))
    assert "--hostname-override=new --node-ip=10.0.0.9 " in model.rendered(NEW, {})[UNIT]


@pytest.mark.parametrize("config", ["kind: K", "---\nkind: K\nrotateCertificates: false\n", '{\n "kind": "K"\n}'])
def test_a_new_kubelet_renews_and_still_equals_the_model(config: str) -> None:
    model = model_of(worker(1, config=config))
    text = with_renewal(model).texts[CONFIG]
    assert yaml.safe_load(text) == {"kind": "K", "rotateCertificates": True}
    assert list(differences(model, worker(2, config=text))) == []


def test_a_kubelet_without_a_configuration_file_renews_by_its_flag() -> None:
    assert "kubelet --rotate-certificates=true --kubeconfig" in with_renewal(model_of(worker(1, config=""))).texts[UNIT]


@seed(1)
@settings(max_examples=60, deadline=None)
@given(st.lists(st.sampled_from(["n1", "10.0.0.1", "hostname ", "\r\n", "\n", "{{", "}}", "\xd6\x85", "\\1", "."])))
def test_a_stored_model_gives_the_exact_bytes_of_its_reference(words: list[str]) -> None:
    reference = worker(1, "".join(words))
    with tempfile.TemporaryDirectory() as directory:
        stored.write(Path(directory), model_of(reference))
        assert stored.read(Path(directory)).rendered(reference.values, {})[OTHER] == "".join(words)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_model_that_was_saved_on_windows_is_the_same(tmp_path: Path, encoding: str) -> None:
    model = model_of(worker(1, "a\nb\n"))
    stored.write(tmp_path, model)
    for path in filter(Path.is_file, tmp_path.rglob("*")):
        path.write_text(path.read_text(), encoding=encoding, newline="\r\n")
    assert stored.read(tmp_path).texts == model.texts


@pytest.mark.ansible
def test_an_encrypted_file_of_a_model_is_decrypted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    model = model_of(worker(1, "a\nb\n"))
    stored.write(tmp_path, model)
    stored.local_path(tmp_path, OTHER).write_text(encrypt("a\nb\n"))
    give_password(tmp_path, monkeypatch)
    assert stored.read(tmp_path).texts == model.texts


@pytest.mark.parametrize(
    ("file", "old", "new", "message"),
    [
        ("index.yml", OTHER, "/k/../../x", "not a plain absolute path"),
        ("index.yml", "version: 1", "version: 2", "version"),
        ("index.yml", "units:", "units: [", "not YAML"),
        (f"files{UNIT}", "node_ip", "nodeip", "unknown placeholder"),
    ],
)
def test_a_mistake_in_the_model_is_named(tmp_path: Path, file: str, old: str, new: str, message: str) -> None:
    stored.write(tmp_path, model_of(worker(1)))
    (tmp_path / file).write_text((tmp_path / file).read_text().replace(old, new))
    with pytest.raises(InputError, match=message):
        stored.read(tmp_path)


@pytest.mark.parametrize(
    ("text", "secret"),
    [
        ('password = "x"', True),
        ('{"auth": "eDp5"}', True),
        ("HTTP_PROXY=http://a:b@proxy", True),
        ('authorization = ["Basic eDp5"]', True),
        ("export ENCRYPTION_KEY=abc", True),
        ("-----BEGIN EC PRIVATE KEY-----", True),
        ('# echo -n "username:password" | base64\n  Authorization = "Basic dXNlcm5hbWU6cGFzc3dvcmQ="', False),
        ('{"auth": "dXNlcjpwYXNz", "password": "", "token": "<your token>"}', False),
        ("password: CHANGE_ME\r\ntoken=xxxx\nauthorization = ['Bearer ${TOKEN}']", False),
        ("# HTTP_PROXY=http://user:password@proxy:3128", False),
        ('Authorization = "Basic YWRtaW46cGFzc3dvcmQ="', True),
        ('Authorization = "Basic dXNlcm5hbWU6cGFzc3dvcmQx"', True),
        ('Authorization = "Basic dXNlcm5hbWU6cGFzc3dvcmQ="\n# password = "s3cr3t"', True),
        ('password = "xxx and more"', True),
        ("password: s3cr3t=xxx", True),
        ("HTTP_PROXY=http://user:pass@word@proxy", True),
        ('password = ""\nidentitytoken = ""', False),
        ("authorization:\n  mode: Webhook", False),
        ("authorization:\r\n  mode: Webhook", False),
        ("--anonymous-auth=false --authentication-token-webhook=true --token-auth-file=x", False),
    ],
)
def test_a_file_with_a_secret_does_not_leave_its_host(tmp_path: Path, text: str, *, secret: bool) -> None:
    found = files_script.Collector(secrets=False)
    (tmp_path / "f").touch()
    found.add_text(str(tmp_path / "f"), text, follow=False)
    assert found.files[str(tmp_path / "f")]["text"] == (None if secret else text)


def test_pod_cidrs_are_chosen_only_if_those_of_all_nodes_are_known() -> None:
    assert choose("10.0.0.0/16", 24, {"a": "10.0.0.0/23"}, {"b": "", "c": "10.0.2.0/24"})["b"] == "10.0.3.0/24"
    for known, own in (("", ""), ("10.0.0.0/23", "10.0.1.0/24"), ("10.0.0.0/16", ""), ("", "x"), ("", "10.1.0.0/24")):
        with pytest.raises(PreflightError):
            choose("10.0.0.0/16", 24, {"a": known}, {"b": own})


def test_what_programs_put_on_a_node_is_not_kept() -> None:
    keys = ("projectcalico.org/IPv4Address", "node.alpha.kubernetes.io/ttl", "projectcalico.org/ASNumber")
    labels = {"kubernetes.io/hostname": "a", "node-role.kubernetes.io/edge": ""}
    metadata = {"name": "a", "labels": labels, "annotations": dict.fromkeys(keys, "1")}
    taints = [{"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}]
    node = Node.model_validate({"metadata": metadata, "spec": {"taints": taints}})
    assert node_marks.marks_of(node).words == ["node-role.kubernetes.io/edge=", "annotation projectcalico.org/ASNumber"]
