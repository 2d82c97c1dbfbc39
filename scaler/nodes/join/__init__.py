"""Check new hosts, and make them nodes."""
