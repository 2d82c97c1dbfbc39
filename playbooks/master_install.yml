---
- name: A master has its files and runs its units
  hosts: masters:standby
  gather_facts: false
  any_errors_fatal: false
  tasks:
    - name: Know the cluster
      ansible.builtin.import_role:
        name: cluster
        tasks_from: own
    - name: Know what etcd needs
      ansible.builtin.import_role:
        name: etcd
        tasks_from: declare
    - name: Know what kube_apiserver needs
      ansible.builtin.import_role:
        name: kube_apiserver
        tasks_from: declare
    - name: Know what kube_controller_manager needs
      ansible.builtin.import_role:
        name: kube_controller_manager
        tasks_from: declare
    - name: Know what kube_scheduler needs
      ansible.builtin.import_role:
        name: kube_scheduler
        tasks_from: declare
    - name: A master has its files and runs its units
      scaler_bundle:
        store: "{{ scaler_store | default(binaries) }}"
        manifest: "{{ binaries_manifest | default(inventory_dir ~ '/binaries.sha256') }}"
        receipt: /var/lib/scaler/master.json
        wipe: "{{ _filled.master }}"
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
