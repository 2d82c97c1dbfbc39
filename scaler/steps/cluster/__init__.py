"""The steps that create a cluster, and those that end a change."""
