"""Declare each step, each change and each shared field once. Other code reads these tables, and compares no names."""
