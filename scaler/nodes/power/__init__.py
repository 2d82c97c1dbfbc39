"""Steps that depend on the power of hosts."""
