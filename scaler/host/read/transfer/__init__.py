"""Read the programs that hosts get from each other."""
