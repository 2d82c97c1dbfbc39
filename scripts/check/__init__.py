"""``make check``: run the quick tests, and the slower ones of what changed. The modules are plugins of pytest."""
