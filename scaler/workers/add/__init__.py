"""Add workers: scaler add-node."""
