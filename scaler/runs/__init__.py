"""Resume and roll back runs, and release their locks."""
