"""Authenticate the user to sshd: read the keys, choose among them, and offer them."""
