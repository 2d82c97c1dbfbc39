"""Define the commands, one module for each: a command parses options, calls its feature, and prints the result."""
