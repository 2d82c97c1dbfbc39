"""Random configurations of HAProxy and nginx, as people write them."""

from __future__ import annotations

from typing import NamedTuple

from hypothesis import strategies as st

ADDRESSES = {f"m{n}": f"10.0.0.{n}" for n in (1, 2, 3, 11, 12)}
# Lines that name no API server of this cluster, although they look like it.
_NOISE = st.sampled_from(
    [
        "",
        " \t",
        "# server m1 10.0.0.1:6443 check",
        "\t#server 10.0.0.2:6443;",
        "    # backend masters",
        "# \xe8\x8a\x82\xe7\x82\xb9 \x85 \x0c }",
        "    timeout server 6443s",
        "    default-server inter 1s",
    ]
)
_SITE = {
    "haproxy": [
        ["listen ingress", "  bind :8080", "  server m1 10.0.0.1:30080", "  server m2 10.0.0.2:64430"],
        ["backend staging", "\tserver m1 10.0.0.111:6443 check", "\tserver s2 110.0.0.1:6443"],
        ["frontend api", "  bind 10.0.0.1:6443", "  default_backend masters"],
    ],
    "nginx": [
        ["upstream ingress {", "  server 10.0.0.1:30080;", "}"],
        ["upstream staging{", "\tserver 10.0.0.111:6443;", "}"],
        ["upstream short { server 10.9.0.1:6443; }"],
        ["server {", "  listen 10.0.0.1:6443;", "  proxy_pass masters;", "}"],
    ],
}
_OPTIONS = {
    "haproxy": [
        "",
        " check",
        "  check inter 2s\tweight 10",
        " check backup",
        " id {id} check",
        " check addr {address}",
    ],
    "nginx": [";", " ;", " max_fails=2 fail_timeout=3s;", " backup;", " down;"],
}


class Configuration(NamedTuple):
    """A file with ``sections`` lists of the ``masters``; ``others`` are all its other lines."""

    text: str
    masters: dict[str, str]
    sections: int
    others: list[str]


def some_masters() -> st.SearchStrategy[dict[str, str]]:
    names = st.lists(st.sampled_from(sorted(ADDRESSES)), min_size=1, max_size=4, unique=True)
    return names.map(lambda chosen: {name: ADDRESSES[name] for name in chosen})


@st.composite
def _server(draw: st.DrawFn, program: str, name: str) -> str:
    indent, gap = draw(st.sampled_from(["", " ", "\t", "        ", " \t "])), draw(st.sampled_from([" ", "\t", "   "]))
    label = draw(st.sampled_from([name, f"k8s_{name}", ADDRESSES[name]])) + gap if program == "haproxy" else ""
    host = draw(st.sampled_from([ADDRESSES[name], ADDRESSES[name], name, name.upper()]))
    options = draw(st.sampled_from(_OPTIONS[program])).format(id=name[1:], address=ADDRESSES[name])
    comment = draw(st.sampled_from(["", "  ", " # rack 1; {old}", "#server 10.0.0.3:6443"]))
    return f"{indent}server{gap}{label}{host}:6443{options}{comment}"


@st.composite
def configurations(draw: st.DrawFn) -> Configuration:
    program, masters = draw(st.sampled_from(sorted(_SITE))), draw(some_masters())
    names = draw(st.sampled_from([["masters"], ["masters", "external"]]))
    lines = [("# A site's load balancer", False)]
    for name in names:
        for block in draw(st.lists(st.sampled_from(_SITE[program]), max_size=2)):
            lines += [(line, False) for line in block]
        heads = [f"backend {name}", f" listen\t{name} # API"] if program == "haproxy" else [f"  upstream {name} {{"]
        lines.append((draw(st.sampled_from(heads)), False))
        for master in draw(st.permutations(sorted(masters))):
            lines += [(line, False) for line in draw(st.lists(_NOISE, max_size=1))]
            lines.append((draw(_server(program, master)), True))
        lines += [("}", False)] * (program == "nginx")
    lines += [(line, False) for line in draw(st.sampled_from([[], *_SITE[program]]))]
    text = draw(st.sampled_from(["\n", "\r\n"])).join([line for line, _ in lines] + draw(st.sampled_from([[], [""]])))
    servers = {at for at, (_, is_master) in enumerate(lines) if is_master}
    others = [line for at, line in enumerate(text.split("\n")) if at not in servers]
    return Configuration(text, masters, len(names), others)
