"""Scripts that read a host. They run there, by its own Python: 3.6 and later, standard library only.

``gateways.ssh.host_script`` sends a script with those that it imports names from, and calls one of its functions. The
request is that function's keyword arguments, and its result is printed as JSON. Only ``renewal`` changes the host.
"""
