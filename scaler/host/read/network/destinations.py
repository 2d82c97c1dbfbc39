"""Read which servers the components of a running host are configured to use. No credential leaves the host."""

from scaler.host.common import Json, components, flag, processes, small_text


def read_api_server() -> Json:
    """Read the settings of the API server that name its issuers; empty if none runs."""
    running = processes(["kube-apiserver"])
    server = components(running).get("kube-apiserver") or next(iter(running), None)
    if not server:
        return {}
    # An API server in a pod has its own files.
    root = server.path + "/root"
    return {
        "oidc_issuer": flag(server.argv, "oidc-issuer-url"),
        "authentication_config": small_text(root + flag(server.argv, "authentication-config")),
    }
