---
- name: Update pod-routes on running nodes
  hosts: masters:workers
  gather_facts: false
  any_errors_fatal: false
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: own
    - name: Load the variables of routed
      ansible.builtin.import_role:
        name: routed
        tasks_from: declare
    - name: Update pod-routes
      scaler_bundle:
        receipt: /var/lib/scaler/worker.json
        files: "{{ _routed_bundle.files }}"
        units: "{{ _routed_bundle.units }}"
