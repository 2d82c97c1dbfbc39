"""Check hosts: preflight for new hosts, and what already runs on a host."""
