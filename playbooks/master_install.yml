---
- name: Install the master's files and start its services
  hosts: masters:standby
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
    - name: Load the variables of kube_apiserver
      ansible.builtin.import_role:
        name: kube_apiserver
        tasks_from: declare
    - name: Load the variables of kube_controller_manager
      ansible.builtin.import_role:
        name: kube_controller_manager
        tasks_from: declare
    - name: Load the variables of kube_scheduler
      ansible.builtin.import_role:
        name: kube_scheduler
        tasks_from: declare
    - name: Install the master's files and start its services
      scaler_bundle:
        store: "{{ scaler_store | default(binaries) }}"
        manifest: "{{ binaries_manifest | default(inventory_dir ~ '/binaries.sha256') }}"
        receipt: /var/lib/scaler/master.json
        wipe: "{{ _filled.master }}"
        sent_ahead: "{{ scaler_sending is defined }}"
        claim: "{{ scaler_claim | default({}) }}"
        run: "{{ scaler_run | default(omit) }}"
        users: "{{ _etcd_bundle.users if etcd_wanted else [] }}"
        files: >-
          {{ (_etcd_bundle.files if etcd_wanted else [])
          + _kube_apiserver_bundle.files
          + _kube_controller_manager_bundle.files
          + _kube_scheduler_bundle.files }}
        units: >-
          {{ (_etcd_bundle.units if etcd_wanted else [])
          + _kube_apiserver_bundle.units
          + _kube_controller_manager_bundle.units
          + _kube_scheduler_bundle.units }}
