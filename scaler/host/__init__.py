"""The code that runs on hosts, with the host's Python: 3.6 and later, standard library only.

An operation is a function, named like ``units.restart``: its keyword arguments are the request, and its result is JSON.
``host_script.read`` finds the name in ``read/``, and ``host_script.change`` in ``change/``. Ansible's modules import
the same code. Only imports of the form ``from scaler.host... import`` or ``from scaler.migrations.on_hosts... import``
at the top of a module are sent along.
"""
