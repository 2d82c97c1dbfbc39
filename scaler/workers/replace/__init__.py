"""Replace a worker by another one: scaler replace-node."""
