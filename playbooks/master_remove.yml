---
- name: Reset the master
  hosts: masters:standby
  gather_facts: false
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: declare
    - name: Reset the master
      scaler_bundle:
        state: absent
        claim: "{{ scaler_claim | default({}) }}"
        receipt: /var/lib/scaler/master.json
        pods: false
        wipe: "{{ _filled.master }}"
        # The audit log stays, unless the host never served as a master.
        keep: "{{ [] if scaler_rollback | default(false) else ['/var/log/kubernetes'] }}"
    # The previous task has removed the API server's list with the master's files. Restoring its former version from
    # this receipt would start the API server again.
    - name: Delete the records of changes to --etcd-servers
      scaler_command:
        argv: [sh, -c, 'rm -rf "$0" && sync "${0%/*}"', "{{ item }}"]
        unless: [test, "!", -e, "{{ item }}"]
      loop:
        - /var/lib/scaler/apiserver-lists.json
        - /var/lib/scaler/apiserver-lists.kept
