---
- name: Load the cluster's variables
  ansible.builtin.import_role:
    name: cluster
    tasks_from: declare

# By the package manager's program: Ansible's modules need its bindings, which belong to the system's old Python.
- name: Install the distribution's container runtime
  scaler_command:
    argv: "{{ ['sh', '-c', _prefetch_install, 'install'] + prefetch_packages }}"
    unless: [containerd, --version]
  when: runtime_source == 'distribution'
