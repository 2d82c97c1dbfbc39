"""The steps of plans; each describes, applies and undoes one change."""
