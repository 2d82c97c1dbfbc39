---
# Like prefetch.yml, for the files in scaler_binaries.
- name: Send the worker's binaries ahead of its installation
  hosts: workers:standby
  gather_facts: false
  tasks:
    - name: Send the worker's binaries ahead of its installation
      scaler_bundle:
        state: cached
        store: "{{ scaler_binaries.store }}"
        manifest: "{{ scaler_binaries.manifest | default('') }}"
        files: "{{ scaler_binaries.files }}"
