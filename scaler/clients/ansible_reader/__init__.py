"""Let Ansible read inventories and decrypt values of Ansible Vault, in a process of its own.

``client`` is what scaler uses. The other modules run in that process: they import Ansible, and have its licence.
"""
