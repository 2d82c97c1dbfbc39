---
- name: Copy the worker's binaries and images to the host's cache
  hosts: workers:standby
  gather_facts: false
  any_errors_fatal: false
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: declare
    - name: Load the variables of host
      ansible.builtin.import_role:
        name: host
        tasks_from: declare
    - name: Load the variables of containerd
      ansible.builtin.import_role:
        name: containerd
        tasks_from: declare
    - name: Load the variables of images
      ansible.builtin.import_role:
        name: images
        tasks_from: declare
    - name: Load the variables of cni_plugins
      ansible.builtin.import_role:
        name: cni_plugins
        tasks_from: declare
    - name: Load the variables of routed
      ansible.builtin.import_role:
        name: routed
        tasks_from: declare
    - name: Load the variables of bird
      ansible.builtin.import_role:
        name: bird
        tasks_from: declare
    - name: Load the variables of kube_lb
      ansible.builtin.import_role:
        name: kube_lb
        tasks_from: declare
    - name: Load the variables of kubelet
      ansible.builtin.import_role:
        name: kubelet
        tasks_from: declare
    - name: Load the variables of kube_proxy
      ansible.builtin.import_role:
        name: kube_proxy
        tasks_from: declare
    - name: Install the container runtime
      ansible.builtin.import_role:
        name: prefetch
    - name: Copy the worker's binaries and images to the host's cache
      scaler_bundle:
        state: cached
        sent_ahead: true
        store: "{{ scaler_store | default(binaries) }}"
        manifest: "{{ binaries_manifest | default(inventory_dir ~ '/binaries.sha256') }}"
        files: >-
          {{ _host_bundle.files
          + _containerd_bundle.files
          + _images_bundle.files
          + _cni_plugins_bundle.files
          + _routed_bundle.files
          + _bird_bundle.files
          + _kube_lb_bundle.files
          + _kubelet_bundle.files
          + _kube_proxy_bundle.files }}
