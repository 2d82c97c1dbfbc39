---
# scaler sets scaler_model for each host: the reference's files for it, and its new certificates.
- name: Install the master or etcd member from its reference
  hosts: masters:etcd
  gather_facts: false
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: declare
    - name: Install the master or etcd member from its reference
      scaler_bundle:
        store: "{{ scaler_model.store }}"
        receipt: "/var/lib/scaler/{{ scaler_receipt }}.json"
        sent_ahead: "{{ scaler_sending is defined }}"
        claim: "{{ scaler_claim }}"
        wipe: "{{ _filled[scaler_receipt] + scaler_model.wipe }}"
        directories: "{{ scaler_model.directories }}"
        private_directories: "{{ scaler_model.private_directories }}"
        users: "{{ scaler_model.users }}"
        groups: "{{ scaler_model.groups }}"
        owners: "{{ scaler_model.owners }}"
        files: "{{ scaler_model.files }}"
        units: "{{ scaler_model.units }}"
        run: "{{ scaler_run }}"
