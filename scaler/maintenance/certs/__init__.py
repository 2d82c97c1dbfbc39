"""Renew certificates."""
