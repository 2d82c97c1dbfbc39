---
# scaler sets scaler_model for each host: the model's files for it, and its new credentials.
- name: Install the worker from the worker model
  hosts: workers:standby
  gather_facts: false
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: declare
    - name: Install the worker from the worker model
      scaler_bundle:
        state: "{{ scaler_model.state | default('present') }}"
        store: "{{ scaler_model.store }}"
        receipt: /var/lib/scaler/worker.json
        kernel: true
        sent_ahead: true
        claim: "{{ scaler_claim | default({}) }}"
        wipe: "{{ _filled.worker + scaler_model.wipe | default([]) }}"
        # Some installers have the CNI plugins among other programs.
        filled_by_pods: "{{ _filled.network | reject('in', [] if '/cni' in cni_bin_dir else [cni_bin_dir]) | list }}"
        directories: "{{ _created_by_node + scaler_model.directories | default([]) }}"
        users: "{{ scaler_model.users | default([]) }}"
        groups: "{{ scaler_model.groups | default([]) }}"
        owners: "{{ scaler_model.owners | default({}) }}"
        files: "{{ scaler_model.files }}"
        units: "{{ scaler_model.units | default([]) }}"
      register: _worker_bundle
    # The journal is no unit of the bundle, since those are stopped when the worker is removed.
    - name: Restart the journal with its new settings
      scaler_command:
        argv: [systemctl, try-restart, systemd-journald.service]
      when: scaler_model.restart_journal | default(false) and _worker_bundle is changed
    - name: Import the reference node's images
      scaler_command:
        argv: "{{ scaler_model.import_command | default(_with_ctr) + [item] }}"
      vars:
        _with_ctr: ["{{ scaler_model.ctr | default('ctr') }}", --namespace, k8s.io, images, import, "--platform=linux/{{ kubernetes_arch }}"]
      loop: "{{ scaler_model.images | default([]) }}"
