"""Find the programs that still use the API server of a leaving master."""
