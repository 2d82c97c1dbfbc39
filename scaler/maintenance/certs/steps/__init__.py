"""Steps that renew certificates."""
