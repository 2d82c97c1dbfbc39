"""The clients of one self-managed cluster, and what planning finds out with them."""
