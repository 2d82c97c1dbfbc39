---
- name: Install the worker's files and start its services
  hosts: workers:standby
  gather_facts: false
  any_errors_fatal: false
  tasks:
    - name: Refuse a cluster whose workers have another installer's files
      ansible.builtin.fail:
        msg: The workers of this cluster are built from {{ worker_model }}. Use scaler add-node.
      when: worker_model | default('', true) | length > 0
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
    - name: Install the worker's files and start its services
      # For a run by hand. scaler merges the values of the host's pool itself, and does not pass its name.
      vars:
        _pool: "{{ pools[pool] if pool | default('', true) and not _kubelet_on_master else {} }}"
        kubelet_config: >-
          {{ hostvars[inventory_hostname].kubelet_config | default({})
          | combine(_pool.kubelet_config | default({}), recursive=true) }}
        containerd_config: >-
          {{ hostvars[inventory_hostname].containerd_config | default({})
          | combine(_pool.containerd_config | default({}), recursive=true) }}
        registries: >-
          {{ hostvars[inventory_hostname].registries | default({})
          | combine(_pool.registries | default({}), recursive=true) }}
        registry_mirrors: >-
          {{ hostvars[inventory_hostname].registry_mirrors | default({})
          | combine(_pool.registry_mirrors | default({})) }}
        worker_files: >-
          {{ hostvars[inventory_hostname].worker_files | default({})
          | combine(_pool.worker_files | default({})) }}
      scaler_bundle:
        store: "{{ scaler_store | default(binaries) }}"
        manifest: "{{ binaries_manifest | default(inventory_dir ~ '/binaries.sha256') }}"
        receipt: /var/lib/scaler/worker.json
        kernel: true
        wipe: "{{ _filled.worker }}"
        filled_by_pods: "{{ _filled.network }}"
        # Network daemons install their files in the last two.
        directories: "{{ _created_by_node + ['/etc/cni/net.d', cni_bin_dir] }}"
        sent_ahead: true
        claim: "{{ scaler_claim | default({}) }}"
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
        units: >-
          {{ _host_bundle.units
          + _containerd_bundle.units
          + _images_bundle.units
          + _cni_plugins_bundle.units
          + _routed_bundle.units
          + _bird_bundle.units
          + _kube_lb_bundle.units
          + _kubelet_bundle.units
          + _kube_proxy_bundle.units }}
