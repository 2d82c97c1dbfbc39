---
# scaler runs this while it prepares the join, and sets scaler_binaries for each host. By hand it is not needed.
- name: Send the worker's binaries ahead of its installation
  hosts: workers:standby
  gather_facts: false
  tasks:
    - name: Send the worker's binaries ahead of its installation
      scaler_bundle:
        state: sent
        store: "{{ scaler_binaries.store }}"
        manifest: "{{ scaler_binaries.manifest | default('') }}"
        files: "{{ scaler_binaries.files }}"
