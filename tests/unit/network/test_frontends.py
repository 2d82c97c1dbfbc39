"""Where a load balancer listens for the API, by its own configuration."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scaler.model import backend_lines
from scaler.network import frontends

ANY = frontends.ANY_IPV4
NGINX = """
stream {
    server { listen 443; proxy_pass ingress; }
    upstream ingress {
        server 10.0.0.41:30443;
    }
    upstream api {
        server 10.0.0.1:6443;
    }
    server
    {
        proxy_pass "api";  # listen 1;
        listen %s;
    }
}
http { server { listen 80; return 200 "server { listen 2; proxy_pass api; }"; } }
"""
HAPROXY = """
listen stats
    bind *:1080
frontend kubernetes  # the operator's own
    bind %s
    # bind :1
    default_backend api
frontend ingress
    bind *:443
    default_backend workers
backend api
    server m1 10.0.0.1:6443 check
"""


def find(text: str) -> list[frontends.Frontend]:
    return frontends.find(text, backend_lines.section_names(text, {"m1": "10.0.0.1"}, 6443))


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize(
    ("text", "bind", "expected"),
    [
        (NGINX, "8443", [(ANY, 8443)]),
        (NGINX, "0.0.0.0:8443 reuseport", [(ANY, 8443)]),
        (NGINX, "[::]:8443; listen localhost:16443", [("::", 8443), ("localhost", 16443)]),
        (NGINX, "unix:/run/api.sock; listen 9443 proxy_protocol", []),
        (HAPROXY, "*:8443", [(ANY, 8443)]),
        (HAPROXY, ":8443,10.0.0.100:443-445", [(ANY, 8443), ("10.0.0.100", 443)]),
        (HAPROXY, ":::8443 v4v6", [("::", 8443)]),
        (HAPROXY, "ipv6@:8443\n\tbind ipv4@127.0.0.1:9443", [("::", 8443), ("127.0.0.1", 9443)]),
        (HAPROXY, '"${VIP}:8443"\n bind :9443 accept-proxy\n bind fd@3', []),
        ("listen api\n bind %s\n server m1 10.0.0.1:6443", ":8443", [(ANY, 8443)]),
        ("listen api %s\n server m1 10.0.0.1:6443", "*:8443", [(ANY, 8443)]),
    ],
    ids=lambda value: str(value).strip()[:14],
)
def test_only_the_frontends_of_the_masters_are_found(text: str, bind: str, expected: object, newline: str) -> None:
    assert find((text % bind).replace("\n", newline)) == expected


WORDS = ["server", "listen", "bind", "proxy_pass", "api", "8443", "99999", "²", *" \n{};#\"':,@[]$\\"]


@given(st.sampled_from([NGINX, HAPROXY]), st.lists(st.sampled_from(WORDS)).map("".join))
def test_any_text_gives_only_valid_frontends(text: str, bind: str) -> None:
    assert all(address and 0 < port < 65536 for address, port in frontends.find(text % bind, {"api"}))
