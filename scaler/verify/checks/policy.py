"""Check that NetworkPolicies are enforced."""

from __future__ import annotations

from scaler.verify.checks import PORT, Absent, ApiCheck, TestContext, name_of

# A policy engine watches pods and policies, and then writes its rules.
_SECONDS = 15.0


def _network_policy(scene: TestContext) -> str | Absent:
    if why := scene.ready("guarded") or scene.ready("ready"):
        return why
    name = scene.target.name("guarded")
    address = (scene.pod("guarded") or {})["status"]["podIP"]
    command = name_of(address, PORT)

    def let_in() -> bool:
        return scene.run("main", command).strip() == name

    def kept_out() -> bool:
        return scene.run("ready", command, "exec").strip() != name

    if not scene.until(let_in, _SECONDS):
        return "a pod that a NetworkPolicy lets in is kept out"
    engine = scene.target.facts.policy_engine
    if scene.until(kept_out, _SECONDS if engine else 2.0):
        return "" if let_in() else "a pod that a NetworkPolicy lets in is kept out"
    if engine:
        return f"a NetworkPolicy blocks no traffic, though {engine} is installed"
    return Absent("no network here that keeps to NetworkPolicies")


# A NetworkPolicy admits the pods that it names, and no others.
CHECKS = (ApiCheck("network-policy", "policy", _network_policy, needs=("main", "ready", "guarded")),)
