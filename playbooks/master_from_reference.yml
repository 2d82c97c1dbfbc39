---
# scaler sets scaler_model for each host: the reference's files for it, and its new certificates.
- name: A master or etcd member has what its reference has
  hosts: masters:etcd
  gather_facts: false
  tasks:
    - name: Know the cluster
      ansible.builtin.import_role:
        name: cluster
        tasks_from: declare
    - name: A master or etcd member has what its reference has
      scaler_bundle:
        store: "{{ scaler_model.store }}"
        receipt: "/var/lib/scaler/{{ scaler_receipt }}.json"
        claim: "{{ scaler_claim }}"
        wipe: "{{ _filled[scaler_receipt] + scaler_model.wipe }}"
        directories: "{{ scaler_model.directories }}"
        private_directories: "{{ scaler_model.private_directories }}"
        files: "{{ scaler_model.files }}"
        units: "{{ scaler_model.units }}"
        run: "{{ scaler_run }}"
