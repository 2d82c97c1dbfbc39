"""Choose the nodes that leave when only a number of nodes is requested."""
