from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from scaler.clients.local.process import run
from scaler.errors import InputError
from scaler.inventory import reading, writing
from scaler.setup import show
from tests.messages import naming
from tests.unit.inventory.files import CLUSTER

PASSWORD = "s3cret-of-the-bmc"
WEB = {"max": 3, "power": "redfish", "power_user": "admin", "power_password": PASSWORD, "standby_power": False}


def write(directory: Path, *hosts: dict[str, Any], pool: dict[str, Any] = WEB) -> Path:
    standby = {f"n{n}": {"ansible_host": f"192.0.2.1{n}", "pool": "web", **each} for n, each in enumerate(hosts, 1)}
    groups = {"masters": {"hosts": {"m1": {"ansible_host": "192.0.2.1"}}}, "standby": {"hosts": standby}}
    (directory / "hosts.yml").write_text(yaml.safe_dump({"all": {"children": groups}}))
    (directory / "group_vars").mkdir()
    (directory / "group_vars" / "all.yml").write_text(yaml.safe_dump({**CLUSTER, "pools": {"web": pool}}))
    return directory


def test_a_host_has_the_settings_of_its_pool_unless_it_has_its_own(tmp_path: Path) -> None:
    own = {"power": "ipmi", "power_address": "192.0.2.102:6230", "standby_power": "on", "power_timeout": "20m"}
    cluster = reading.read(write(tmp_path, {"power_address": "bmc-1", "power_ca": "ca.crt"}, own, {"power": "none"}))
    n1, n2, n3 = cluster.standby
    assert n1.power
    assert n2.power
    assert (n1.power.url.geturl(), n1.power.power_ca, n1.off_on_standby) == ("https://bmc-1", tmp_path / "ca.crt", True)
    assert (n2.power.url.port, n2.power.power_user, n2.power.power_timeout) == (6230, "admin", 1200)
    assert (n2.off_on_standby, n3.power, cluster.masters[0].power) == (False, None, None)
    assert cluster.settings.pools["web"].max == 3


@pytest.mark.ansible
def test_a_password_comes_from_the_vault(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "key").write_text("key")
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", str(tmp_path / "key"))
    encrypted = run([str(Path(sys.executable).with_name("ansible-vault")), "encrypt_string"], stdin=f"{PASSWORD}\n").out
    write(tmp_path, {"power_address": "bmc-1"}, {"power_address": "bmc-2", "power_password": PASSWORD})
    for file in (tmp_path / "group_vars" / "all.yml", tmp_path / "hosts.yml"):
        file.write_text(file.read_text().replace(PASSWORD, encrypted.rstrip().replace("\n", "\n    ")))
    cluster = reading.read(tmp_path)
    writing.move(cluster, cluster.standby, "workers")
    found = [host.power.power_password.get_secret_value() for host in reading.read(tmp_path).workers if host.power]
    assert (found, PASSWORD in cluster.hosts_file.read_text()) == ([PASSWORD] * 2, False)


def test_nothing_that_is_printed_or_journaled_has_the_password(tmp_path: Path) -> None:
    found = reading.inspect(write(tmp_path, {"power_address": "bmc-1"}))
    assert found.cluster
    assert show.data(found)["hosts"]["n1"]["power"]["power_address"] == "bmc-1"
    assert PASSWORD not in json.dumps(show.data(found)) + found.cluster.model_dump_json() + repr(found.cluster)


@pytest.mark.parametrize(
    ("own", "named"),
    [
        ({"power_address": ""}, "power_address"),
        ({"power": "wol"}, "power"),
        ({"power": "command"}, "power_command"),
        ({"power_address": f"https://admin:{PASSWORD}@bmc-1"}, "power_address"),
        ({"power_address": "ftp://bmc-1"}, "power_address"),
        ({"power_address": "2001:db8::1"}, "power_address"),
        ({"power": "ipmi", "power_address": "bmc-1/x"}, "power_address"),
        ({"power": "ipmi", "power_ipmi_options": ["-P", PASSWORD]}, "power_ipmi_options"),
        ({"power_password": [PASSWORD]}, "power_password"),
        ({"standby_power": "sleep"}, "standby_power"),
        ({"power_adress": "bmc-1"}, "power_adress"),
    ],
)
def test_a_wrong_setting_is_named_without_the_password(tmp_path: Path, own: dict[str, Any], named: str) -> None:
    with pytest.raises(InputError) as raised:
        reading.read(write(tmp_path, {"power_address": "bmc-1", **own}))
    assert raised.value.message == naming(named)
    assert PASSWORD not in raised.value.with_hint


def test_a_mistyped_key_of_a_pool_is_named_without_the_password(tmp_path: Path) -> None:
    with pytest.raises(InputError) as raised:
        reading.read(write(tmp_path, {}, pool={"power_pasword": PASSWORD}))
    assert (raised.value.message, PASSWORD in raised.value.message) == (naming("power_pasword"), False)


def test_two_hosts_with_one_bmc_are_refused(tmp_path: Path) -> None:
    with pytest.raises(InputError) as raised:
        reading.read(write(tmp_path, {"power_address": "bmc-1"}, {"power_address": "https://bmc-1/"}))
    assert raised.value.message == naming("bmc-1", "n1", "n2")
    assert PASSWORD not in raised.value.with_hint


def test_without_power_its_other_variables_are_neither_checked_nor_decrypted(tmp_path: Path) -> None:
    locked = {"power_password": {"__ansible_vault": "$ANSIBLE_VAULT;1.1;AES256\n00"}, "power_timeout": "soon"}
    assert reading.read(write(tmp_path, locked, pool={})).standby[0].power is None
