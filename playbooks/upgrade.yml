---
# Nothing is restarted here: scaler upgrade does that, one component at a time.
- name: Install some of a host's files for new versions
  hosts: masters:etcd:workers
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
    - name: Load the variables of containerd
      ansible.builtin.import_role:
        name: containerd
        tasks_from: declare
    - name: Load the variables of kubelet
      ansible.builtin.import_role:
        name: kubelet
        tasks_from: declare
    - name: Load the variables of kube_proxy
      ansible.builtin.import_role:
        name: kube_proxy
        tasks_from: declare
    - name: Install the files of the new versions
      scaler_bundle:
        state: "{{ scaler_state | default('present') }}"
        store: "{{ scaler_store | default(binaries) }}"
        manifest: "{{ binaries_manifest | default(inventory_dir ~ '/binaries.sha256') }}"
        receipt: "{{ scaler_receipt | default('/var/lib/scaler/worker.json') }}"
        sent_ahead: "{{ scaler_sending is defined }}"
        files: >-
          {{ (_etcd_own
          + _kube_apiserver_own
          + _kube_controller_manager_bundle.files
          + _kube_scheduler_bundle.files
          + _containerd_own
          + _kubelet_bundle.files
          + _kube_proxy_bundle.files) | selectattr('dest', 'in', scaler_files | default([])) | list }}
