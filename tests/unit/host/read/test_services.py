from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.host.read import services

if TYPE_CHECKING:
    from pytest_httpserver import HTTPServer


@pytest.mark.parametrize(
    ("host", "exempt", "not_exempt"),
    [
        ("10.0.0.1", ["10.0.0.0/8", "a, 10.0.0.1", "10.0.0.1:6443", "*"], ["", "10.0.*", ".0.1", "10.0.0.1:443"]),
        ("api.example.com", [".example.com", "EXAMPLE.com", "*.example.com"], ["ample.com", "10.0.0.0/8"]),
    ],
)
def test_exceptions_from_a_proxy_are_read_as_go_does(host: str, exempt: list[str], not_exempt: list[str]) -> None:
    assert [each for each in (*exempt, *not_exempt) if services.is_exempt(host, 6443, each)] == exempt


def test_a_registry_that_issues_tokens_gets_one_with_the_request(httpserver: HTTPServer) -> None:
    path, challenge = "/v2/a/pause/manifests/1", f'Bearer realm="{httpserver.url_for("/token")}",scope="a"'
    httpserver.expect_request(path, headers={"Authorization": "Bearer t"}).respond_with_json({})
    httpserver.expect_request(path).respond_with_data(status=401, headers={"WWW-Authenticate": challenge})
    httpserver.expect_request("/token", query_string="scope=a").respond_with_json({"token": "t"})
    assert services.pull(f"localhost:{httpserver.port}/a/pause:1", {}, {})["status"] == 200
