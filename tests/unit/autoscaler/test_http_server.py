from __future__ import annotations

import urllib.error
import urllib.request

import pytest

from scaler.autoscaler.metrics import Page, serve_pages
from scaler.errors import InputError


def get(port: int, path: str) -> tuple[int, str]:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=5) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as e:
        return e.code, e.read().decode()


def test_a_page_is_rendered_for_each_request() -> None:
    count = iter(range(5))
    with serve_pages("127.0.0.1", 0, {"/count": lambda: Page(200, f"{next(count)}\n")}) as port:
        assert [get(port, "/count"), get(port, "/count?x=1")] == [(200, "0\n"), (200, "1\n")]
        assert get(port, "/other") == (404, "not found\n")


def test_a_page_can_have_an_error_status() -> None:
    with serve_pages("127.0.0.1", 0, {"/readyz": lambda: Page(503, "not yet\n")}) as port:
        assert get(port, "/readyz") == (503, "not yet\n")


def test_reports_a_port_in_use() -> None:
    with (
        serve_pages("127.0.0.1", 0, {}) as port,
        pytest.raises(InputError, match=f"127.0.0.1:{port}"),
        serve_pages("127.0.0.1", port, {}),
    ):
        pass
