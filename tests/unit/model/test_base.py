"""Messages for the errors that pydantic finds."""

from __future__ import annotations

import pytest
from pydantic import ValidationError

from scaler.model.base import input_error
from tests.unit.examples import settings


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"pools": {"a": {"labels": {"gpu": True}}}}, "pools.a.labels.gpu: is read as a boolean: put it in quotes"),
        ({"cluster_name": 2026}, "cluster_name: is read as a number: put it in quotes (given: 2026)"),
        ({"loadbalancer_command": ["lb", 1.5]}, "loadbalancer_command.1: is read as a number: put it in quotes"),
    ],
)
def test_text_that_yaml_reads_as_another_type_needs_quotes(given: dict[str, object], message: str) -> None:
    with pytest.raises(ValidationError) as caught:
        settings(**given)
    assert f"all.yml: {message}" in input_error("all.yml", caught.value).message


def test_a_large_wrong_value_is_shortened() -> None:
    with pytest.raises(ValidationError) as caught:
        settings(cluster_name=list(range(10_000)))
    assert input_error("all.yml", caught.value).message.endswith("(given: [0, 1, 2, 3, 4, 5, ...])")
