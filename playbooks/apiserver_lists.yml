---
- name: Update --etcd-servers of the API server
  hosts: masters
  gather_facts: false
  # A restart is an outage where the load balancers still send here: run it by hand for one host at a time.
  serial: 1
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: own
    - name: Load the variables of kube_apiserver
      ansible.builtin.import_role:
        name: kube_apiserver
        tasks_from: declare
    - name: Update --etcd-servers of the API server
      scaler_bundle:
        receipt: /var/lib/scaler/apiserver-lists.json
        claim: "{{ scaler_claim | default({}) }}"
        run: "{{ scaler_run | default(omit) }}"
        files: "{{ [_kube_apiserver_lists] }}"
        units: "{{ _kube_apiserver_bundle.units }}"
