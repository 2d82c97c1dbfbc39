"""Check leaving hosts, delete their Nodes, and reset them."""
