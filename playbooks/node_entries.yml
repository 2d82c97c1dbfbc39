---
# scaler sets scaler_entries for each host. All other lines of the files stay as they are.
- name: Hosts have the names of the nodes and the routes to their pods
  hosts: workers
  gather_facts: false
  tasks:
    - name: Update /etc/hosts
      ansible.builtin.blockinfile:
        path: /etc/hosts
        marker: "# {mark} scaler: node {{ item.key }}"
        block: "{{ item.value }}"
        state: "{{ scaler_entries.state }}"
      loop: "{{ scaler_entries.names | default({}) | dict2items }}"
    - name: Update the routes that are set at boot
      ansible.builtin.lineinfile:
        path: "{{ item.file }}"
        regexp: "{{ item.regexp }}"
        line: "{{ item.line | default(omit) }}"
        insertafter: "{{ item.after | default(omit) }}"
        state: "{{ scaler_entries.state }}"
      loop: "{{ scaler_entries.routes | default([]) }}"
      notify: Reload systemd
    - name: Update the routes of the kernel
      ansible.builtin.command:
        argv: "{{ item.command }}"
      loop: "{{ scaler_entries.routes | default([]) }}"
      changed_when: true
  handlers:
    - name: Reload systemd
      ansible.builtin.systemd_service:
        daemon_reload: true
