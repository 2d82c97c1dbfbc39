---
- name: Reset the worker
  hosts: workers:standby
  gather_facts: false
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: declare
    # This task must be the first: the files that the load balancer replaced belong to the worker.
    - name: Remove a load balancer that was installed later
      scaler_bundle:
        state: absent
        receipt: /var/lib/scaler/local-balancer.json
      when: scaler_local_balancer | default(true)
    - name: Reset the worker
      scaler_bundle:
        state: absent
        claim: "{{ scaler_claim | default({}) }}"
        receipt: /var/lib/scaler/worker.json
        kernel: true
        before:
          - ["{{ bin_dir }}/kube-proxy", "--cleanup"]
          - [/usr/bin/python3, "{{ bin_dir }}/pod-routes", "--clean"]
        wipe: "{{ _filled.worker }}"
        filled_by_pods: "{{ _filled.network }}"
        networks: "{{ scaler_pod_networks | default(pod_cidr | split(',')) }}"
    # The host has no receipt, so scaler has searched for the parts of the node.
    - name: Reset a node that another installer set up
      scaler_detach:
        programs: "{{ scaler_detach.programs }}"
        runtime: "{{ scaler_detach.runtime }}"
        directory: "{{ scaler_detach.directory }}"
        credentials: "{{ scaler_detach.credentials }}"
        networks: "{{ scaler_pod_networks }}"
      when: scaler_detach is defined
