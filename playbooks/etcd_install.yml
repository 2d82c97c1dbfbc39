---
- name: Install the etcd member's files and start its service
  hosts: etcd:standby
  gather_facts: false
  any_errors_fatal: false
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: own
    - name: Load the variables of etcd
      ansible.builtin.import_role:
        name: etcd
        tasks_from: declare
    - name: Install the etcd member's files and start its service
      scaler_bundle:
        store: "{{ scaler_store | default(binaries) }}"
        manifest: "{{ binaries_manifest | default(inventory_dir ~ '/binaries.sha256') }}"
        receipt: /var/lib/scaler/etcd.json
        wipe: "{{ _filled.etcd }}"
        sent_ahead: "{{ scaler_sending is defined }}"
        claim: "{{ scaler_claim | default({}) }}"
        run: "{{ scaler_run | default(omit) }}"
        users: "{{ _etcd_bundle.users }}"
        files: "{{ _etcd_bundle.files }}"
        units: "{{ _etcd_bundle.units }}"
