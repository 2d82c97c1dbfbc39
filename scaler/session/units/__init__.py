"""Stop and start systemd units on hosts, so that clients of the API lose no request."""
