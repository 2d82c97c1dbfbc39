"""Check DNS for names inside and outside of the cluster."""

from __future__ import annotations

from scaler.verify.checks import NO_DNS, Absent, ApiCheck, JoinCheck, TestContext, resolves


def _dns_statefulset(scene: TestContext) -> str | Absent:
    if not scene.target.facts.dns:
        return NO_DNS
    name = f"{scene.target.name('ordered')}-1"
    if why := scene.ready(name):
        return why
    address = (scene.pod(name) or {})["status"]["podIP"]
    full = name + "." + scene.target.domain_name(f"ordered-{scene.target.number}")
    return scene.run("main", f"({resolves(full, address)}) || true").strip()


CHECKS = (
    # The name of a headless Service resolves to the addresses of its pods.
    JoinCheck(
        "dns-headless",
        "node",
        lambda t: resolves(t.domain_name("headless"), t.own.pod_ip) if t.facts.dns else NO_DNS,
        group="dns",
        needs=("headless",),
    ),
    # Names outside of the cluster resolve, if the operator gave any.
    JoinCheck(
        "dns-outside",
        "node",
        lambda t: (
            NO_DNS
            if not t.facts.dns
            else "; ".join(f"({resolves(f'{name}.')}) || exit 1" for name in t.facts.outside)
            or Absent("no outside name was given with --outside")
        ),
        group="dns",
    ),
    # The name of a Service resolves to its ClusterIP, with the DNS server that pods on this node use.
    JoinCheck(
        "dns-service",
        "node",
        lambda t: resolves(t.domain_name("verify"), t.service_ip) if t.facts.dns else NO_DNS,
        group="dns",
    ),
    # The name of a StatefulSet's pod resolves to its address.
    ApiCheck("dns-statefulset", "dns", _dns_statefulset, needs=("main", "ordered")),
)
