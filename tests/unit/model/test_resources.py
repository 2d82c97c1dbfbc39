from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scaler.model.resources import amount, quantity
from tests.unit.workloads import pod


@pytest.mark.parametrize(
    ("text", "thousandths"),
    [
        ("2", 2000),
        ("0.5", 500),
        ("250m", 250),
        ("1u", 1),
        ("1k", 10**6),
        ("1e3", 10**6),
        ("1E", 10**21),
        ("1.5Ki", 1536000),
        ("2Gi", 2000 << 30),
        ("much", 0),
    ],
)
def test_a_quantity_is_read_in_thousandths(text: str, thousandths: int) -> None:
    assert amount(text) == thousandths


@given(st.integers(0, 10**15))
def test_an_amount_of_cpu_is_read_back_as_it_is_written(value: int) -> None:
    assert amount(quantity("cpu", value)) == value


@given(st.text("0123456789.+-eEimkKMG ", max_size=12))
def test_no_text_is_an_error_or_a_negative_amount(text: str) -> None:
    assert amount(text) >= 0


def container(cpu: str, **more: str) -> dict[str, Any]:
    return {"resources": {"requests": {"cpu": cpu}}, **more}


@pytest.mark.parametrize(
    ("spec", "cpu"),
    [
        ({"containers": [container("1"), container("2")]}, 3),
        ({"initContainers": [container("4"), container("3")]}, 4),
        ({"initContainers": [container("2", restartPolicy="Always")]}, 3),
        ({"initContainers": [container("2", restartPolicy="Always"), container("3")]}, 5),
        ({"initContainers": [container("4"), container("2", restartPolicy="Always")]}, 4),
        ({"overhead": {"cpu": "1"}}, 2),
        ({"resources": {"requests": {"cpu": "6"}}}, 6),
    ],
)
def test_a_pod_requests_what_the_scheduler_reserves(spec: dict[str, Any], cpu: int) -> None:
    assert pod("web-1", cpu="1", **spec).requests == {"cpu": cpu * 1000, "pods": 1000}
