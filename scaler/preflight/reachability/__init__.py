"""Check that a new host resolves and reaches what the running hosts do."""
