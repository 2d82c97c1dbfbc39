"""The steps that only a new cluster has."""
