"""Scripts that run on a host with the host's Python: 3.6 and later, standard library only.

``gateways.ssh.host_script`` sends a script together with the scripts that it imports, and calls one of its functions.
The request is that function's keyword arguments, and the result is printed as JSON. Only ``renewal``, ``prepare``,
``transfer.agent``, ``etcd.restore`` and ``etcd.fence`` change the host.
"""
