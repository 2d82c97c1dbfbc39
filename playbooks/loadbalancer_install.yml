---
- name: Install the load balancer's files and start its services
  hosts: loadbalancers
  gather_facts: false
  any_errors_fatal: false
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: own
      # scaler sets this after it has checked that the host has no load balancer of another installer.
      when: not scaler_adopted | default(false)
    - name: Load the variables of haproxy
      ansible.builtin.import_role:
        name: haproxy
        tasks_from: declare
    - name: Load the variables of nginx
      ansible.builtin.import_role:
        name: nginx
        tasks_from: declare
    - name: Load the variables of keepalived
      ansible.builtin.import_role:
        name: keepalived
        tasks_from: declare
    - name: Install the load balancer's files and start its services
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
