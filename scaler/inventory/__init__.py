"""Let Ansible read inventories, and move hosts between their groups without any other change.

``reading`` and ``writing`` are what others use. ``sources`` checks the files as text, with their ``entries`` and
``limits``. ``ansible`` requests the values that ``selection`` chooses, ``host_values`` completes them, and ``scopes``
knows which hosts need which. ``groups``, ``layout`` and ``connections`` translate the names of other tools, and
``ignored`` names the hosts that scaler does not use.

``editing`` changes the text of the files, and ``preview`` reads such an edit before it is written.
"""
