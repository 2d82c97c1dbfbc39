---
- name: A load balancer has its files and runs its units
  hosts: loadbalancers
  gather_facts: false
  any_errors_fatal: false
  tasks:
    - name: Know the cluster
      ansible.builtin.import_role:
        name: cluster
        tasks_from: own
    - name: Know what haproxy needs
      ansible.builtin.import_role:
        name: haproxy
        tasks_from: declare
    - name: Know what nginx needs
      ansible.builtin.import_role:
        name: nginx
        tasks_from: declare
    - name: Know what keepalived needs
      ansible.builtin.import_role:
        name: keepalived
        tasks_from: declare
    - name: A load balancer has its files and runs its units
      scaler_bundle:
        store: "{{ scaler_store | default(binaries) }}"
        manifest: "{{ binaries_manifest | default(inventory_dir ~ '/binaries.sha256') }}"
        receipt: /var/lib/scaler/loadbalancer.json
        claim: "{{ scaler_claim | default({}) }}"
        files: >-
          {{ _haproxy_bundle.files
          + _nginx_bundle.files
          + _keepalived_bundle.files }}
        units: >-
          {{ _haproxy_bundle.units
          + _nginx_bundle.units
          + _keepalived_bundle.units }}
