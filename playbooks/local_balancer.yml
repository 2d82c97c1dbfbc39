---
- name: A worker balances the API servers for itself
  hosts: workers
  gather_facts: false
  any_errors_fatal: false
  tasks:
    - name: Know the cluster
      ansible.builtin.import_role:
        name: cluster
        tasks_from: own
    - name: Know what kube_lb needs
      ansible.builtin.import_role:
        name: kube_lb
        tasks_from: declare
    - name: A worker balances the API servers for itself
      scaler_bundle:
        store: "{{ scaler_store | default(binaries) }}"
        manifest: "{{ binaries_manifest | default(inventory_dir ~ '/binaries.sha256') }}"
        receipt: /var/lib/scaler/local-balancer.json
        files: "{{ _kube_lb_bundle.files }}"
        units: "{{ _kube_lb_bundle.units }}"
