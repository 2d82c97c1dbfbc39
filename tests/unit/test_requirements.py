"""requirements.txt is what pyproject.toml asks for, and installs the same everywhere."""

from __future__ import annotations

import tomllib
from typing import TYPE_CHECKING

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from scaler import assets

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = assets.PLAYBOOKS.parent
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
LOCK = (ROOT / "requirements.txt").read_text(encoding="utf-8")
WITH_PRIVATE_PARTS = (
    *("ansible-core", "ansible-runner", "azure-mgmt-containerservice", "cryptography"),
    *("httpx2", "paramiko", "sushy", "typer"),
)


def required(extra: str) -> Iterator[Requirement]:
    """Return what an extra requires, with what its references to other extras require."""
    for requirement in map(Requirement, PYPROJECT["project"]["optional-dependencies"][extra]):
        if requirement.name == PYPROJECT["project"]["name"]:
            for other in requirement.extras:
                yield from required(other)
        else:
            yield requirement


def locked() -> dict[str, str]:
    """Return the version of each package that is installed on this machine."""
    lines = [line.removesuffix("\\") for line in LOCK.splitlines() if "==" in line and not line.startswith((" ", "#"))]
    found = [each for each in map(Requirement, lines) if each.marker is None or each.marker.evaluate()]
    return {each.name: str(each.specifier).removeprefix("==") for each in found}


def test_every_dependency_is_locked_at_a_version_that_pyproject_allows() -> None:
    versions = locked()
    project = map(Requirement, (*PYPROJECT["project"]["dependencies"], *PYPROJECT["build-system"]["requires"]))
    for each in (*project, *required("dev")):
        name = canonicalize_name(each.name)
        assert name in versions, f"{each} is not in requirements.txt: run make lock"
        assert each.specifier.contains(versions[name]), f"{each}, not {versions[name]}: run make lock"


@pytest.mark.parametrize("name", WITH_PRIVATE_PARTS)
def test_a_library_whose_private_parts_are_used_has_an_upper_limit(name: str) -> None:
    requirements = [*map(Requirement, PYPROJECT["project"]["dependencies"]), *required("dev")]
    (requirement,) = (each for each in requirements if each.name == name)
    assert "<" in {limit.operator for limit in requirement.specifier}


def test_the_lock_names_no_index_and_neither_scaler_nor_its_namesake() -> None:
    assert not [line for line in LOCK.splitlines() if "://" in line or "index" in line or "find-links" in line]
    # scaler on PyPI is another product.
    assert {"scaler", PYPROJECT["project"]["name"]} & set(locked()) == set()


def test_the_image_and_the_gate_get_the_newest_ansible_core_that_is_allowed() -> None:
    requirements = map(Requirement, PYPROJECT["project"]["dependencies"])
    (allowed,) = (each.specifier for each in requirements if each.name == "ansible-core")
    major, minor, _ = locked()["ansible-core"].split(".")
    assert not allowed.contains(f"{major}.{int(minor) + 1}.0")
