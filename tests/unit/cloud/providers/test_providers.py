from __future__ import annotations

import subprocess
import sys

import pytest

from scaler.cloud import providers
from scaler.errors import InputError
from scaler.extras import install_command
from scaler.model.clouds import KINDS


def test_there_is_a_driver_for_every_kind() -> None:
    assert set(providers.kinds()) == set(KINDS)


def test_an_unknown_kind_lists_the_known_ones() -> None:
    with pytest.raises(InputError) as refused:
        providers.driver_for("doks")
    assert refused.value.hint == f"binary, or one of {', '.join(providers.kinds())}"


@pytest.mark.parametrize(
    ("kind", "package"),
    [
        ("tke", "tencentcloud"),
        ("eks", "boto3"),
        ("gke", "google"),
        ("aks", "azure"),
        ("ack", "alibabacloud_cs20151215"),
    ],
)
def test_a_missing_sdk_has_the_install_command_as_its_hint(kind: str, package: str) -> None:
    script = (
        "import sys\n"
        f"sys.modules[{package!r}] = None\n"
        "from scaler.cloud import providers\n"
        "from scaler.errors import InputError\n"
        "try:\n"
        f"    providers.driver_for({kind!r})\n"
        "except InputError as e:\n"
        "    print(e.hint)\n"
    )
    environment = {"PYTHONPATH": ":".join(filter(None, sys.path))}
    done = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=False, env=environment, timeout=60
    )
    assert done.stdout == f"{install_command(kind)}\n", done.stderr
