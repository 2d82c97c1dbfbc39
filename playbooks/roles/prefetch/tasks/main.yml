---
- name: Load the cluster's variables
  ansible.builtin.import_role:
    name: cluster
    tasks_from: declare

- name: Install the distribution's container runtime
  scaler_packages:
    names: "{{ prefetch_packages }}"
    systems: "{{ _operating_systems }}"
    # hostvars has no defaults of roles: unless the inventory sets the variable, the host decides.
    operating_system: "{{ hostvars[inventory_hostname].operating_system | default('') }}"
    unless: [containerd, --version]
  when: runtime_source == 'distribution'
