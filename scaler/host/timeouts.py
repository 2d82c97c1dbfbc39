"""The timeouts of all code on hosts, multiplied by ``timeout_factor``."""

# The loader of clients.host_sources sets this value on the host.
TIMEOUT_FACTOR = 1.0


def scaled(seconds: float) -> float:
    return seconds * TIMEOUT_FACTOR


def limit_text(seconds: float) -> str:
    return "%g s (timeout_factor=%g)" % (scaled(seconds), TIMEOUT_FACTOR)
