---
- name: Reset the etcd member
  hosts: etcd:standby
  gather_facts: false
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: declare
    - name: Reset the etcd member
      scaler_bundle:
        state: absent
        claim: "{{ scaler_claim | default({}) }}"
        receipt: /var/lib/scaler/etcd.json
        pods: false
        wipe: "{{ _filled.etcd }}"
