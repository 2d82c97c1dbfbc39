"""Scripts that read a host. They run there, by its own Python: 3.6 and later, standard library only."""
