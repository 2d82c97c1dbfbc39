"""Replace a pool, or one node of it: new nodes are Ready before old ones are drained."""
