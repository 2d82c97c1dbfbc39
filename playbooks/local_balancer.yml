---
- name: Install the worker's load balancer
  hosts: workers
  gather_facts: false
  any_errors_fatal: false
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: own
    - name: Load the variables of kube_lb
      ansible.builtin.import_role:
        name: kube_lb
        tasks_from: declare
    - name: Install the worker's load balancer
      scaler_bundle:
        store: "{{ scaler_store | default(binaries) }}"
        manifest: "{{ binaries_manifest | default(inventory_dir ~ '/binaries.sha256') }}"
        receipt: /var/lib/scaler/local-balancer.json
        files: "{{ _kube_lb_bundle.files }}"
        units: "{{ _kube_lb_bundle.units }}"
