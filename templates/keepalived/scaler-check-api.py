#!/usr/bin/python3
"""Tell Keepalived whether this host's load balancer leads to an API server that is ready: exit 0, else 1."""

import http.client
import os
import queue
import ssl
import sys
import threading
import time

# For the whole answer, whichever part of it is slow. Keepalived asks every 2 seconds and waits for 3.
SECONDS = 2
# nginx also sends connections to masters that are not ready, so one failure says little about the load balancer.
ATTEMPTS = 10
# A request that takes longer goes on, and the next one starts beside it.
SLOW_SECONDS = 0.5


def status(bind):
    """Return the HTTP status of /readyz at the balancer that is bound to ``bind``: ADDRESS:PORT, *:PORT or PORT."""
    address, _, port = bind.rpartition(":")
    host = "127.0.0.1" if address in ("", "*") else address
    # Only whether it answers counts, as for HAProxy's own checks, and nothing is sent that somebody could abuse.
    context = ssl._create_unverified_context()
    connection = http.client.HTTPSConnection(host, int(port), context=context, timeout=SECONDS)
    connection.request("GET", "/readyz")
    return connection.getresponse().status


def attempt(bind, errors):
    """Put the error of one request into the queue ``errors``; None if the API server is ready."""
    try:
        code = status(bind)
    except (OSError, http.client.HTTPException) as e:
        errors.put(e)
    else:
        # An API server may refuse anonymous requests.
        errors.put(None if code in (200, 401, 403) else f"status {code}")


def check(bind):
    """Return None as soon as a request succeeds, or else the last error."""
    errors = queue.Queue()
    deadline = time.monotonic() + SECONDS
    started = 0
    ended = 0
    while time.monotonic() < deadline:
        if started < ATTEMPTS:
            threading.Thread(target=attempt, args=(bind, errors)).start()
            started += 1
        try:
            error = errors.get(timeout=max(0, min(SLOW_SECONDS, deadline - time.monotonic())))
        except queue.Empty:
            continue
        ended += 1
        # Only the load balancer itself refuses a connection.
        if error is None or isinstance(error, ConnectionRefusedError) or ended == ATTEMPTS:
            return error
    return f"no answer within {SECONDS} s"


def main():
    """Check once, and exit without waiting for slow requests."""
    error = check(sys.argv[1])
    if error is not None:
        print(error, file=sys.stderr, flush=True)
    os._exit(0 if error is None else 1)


if __name__ == "__main__":
    main()
