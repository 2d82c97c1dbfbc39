"""Take nodes out of service for the clients of applications, and put them back."""
