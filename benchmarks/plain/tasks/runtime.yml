---
- name: Copy containerd and runc
  ansible.builtin.copy:
    src: "{{ store }}/{{ item }}"
    dest: "{{ bin_dir }}/{{ item | basename }}"
    mode: "0755"
  loop:
    - containerd/v{{ containerd_version }}/linux-amd64/containerd
    - containerd/v{{ containerd_version }}/linux-amd64/containerd-shim-runc-v2
    - containerd/v{{ containerd_version }}/linux-amd64/ctr
    - runc/v{{ runc_version }}/linux-amd64/runc
- name: Copy the CNI plugins
  ansible.builtin.copy:
    src: "{{ store }}/cni-plugins/v{{ cni_plugins_version }}/linux-amd64/{{ item }}"
    dest: /opt/cni/bin/
    mode: "0755"
  loop: [bridge, host-local, loopback, portmap]
- name: Write containerd's unit
  ansible.builtin.template:
    src: containerd.service.j2
    dest: /etc/systemd/system/containerd.service
    mode: "0644"
- name: Configure containerd
  ansible.builtin.template:
    src: containerd.toml.j2
    dest: /etc/containerd/config.toml
    mode: "0644"
  register: containerd_config
- name: Configure crictl
  ansible.builtin.copy:
    dest: /etc/crictl.yaml
    content: |
      runtime-endpoint: unix:///run/containerd/containerd.sock
    mode: "0644"
- name: Enable containerd
  ansible.builtin.systemd_service:
    name: containerd.service
    enabled: true
- name: Start containerd
  ansible.builtin.systemd_service:
    name: containerd.service
    state: "{{ 'restarted' if containerd_config is changed else 'started' }}"
    daemon_reload: true
- name: Wait for containerd # noqa: command-instead-of-module
  ansible.builtin.command: systemctl is-active containerd.service
  register: containerd_active
  until: containerd_active.stdout == 'active'
  retries: 8
  delay: 2
  changed_when: false
- name: Copy the images
  ansible.builtin.copy:
    src: "{{ store }}/{{ item }}"
    dest: "{{ images_dir }}/{{ item | basename }}"
    mode: "0644"
  loop: "{{ images }}"
- name: Import the images
  ansible.builtin.command: "ctr -n k8s.io images import {{ images_dir }}/{{ item | basename }}"
  loop: "{{ images }}"
  changed_when: true
- name: List the images
  ansible.builtin.command: ctr -n k8s.io images list -q
  register: listed
  changed_when: false
- name: See that the pause image is among them
  ansible.builtin.assert:
    that: pause_image in listed.stdout_lines
    quiet: true
