---
- name: Refuse operating systems nobody has tried
  ansible.builtin.assert:
    that: ansible_facts.os_family in ['Debian', 'RedHat']
    quiet: true
- name: Refuse hosts without systemd
  ansible.builtin.assert:
    that: ansible_facts.service_mgr == 'systemd'
    quiet: true
- name: Look for a kubelet that is there already
  ansible.builtin.stat:
    path: /var/lib/kubelet/kubelet.kubeconfig
  register: old_kubelet
- name: Refuse a host that is a node already
  ansible.builtin.fail:
    msg: "{{ inventory_hostname }} is a node already"
  when: old_kubelet.stat.exists
- name: Add the load balancer to /etc/hosts
  ansible.builtin.lineinfile:
    path: /etc/hosts
    line: "{{ api_endpoint | split(':') | first }} api.{{ cluster_name }}.local"
    unsafe_writes: true
- name: Add the new nodes to /etc/hosts
  ansible.builtin.lineinfile:
    path: /etc/hosts
    regexp: "\\s{{ item }}$"
    line: "{{ hostvars[item].ansible_host }} {{ item }}"
    unsafe_writes: true
  loop: "{{ groups.kube_node }}"
- name: Turn swap off
  ansible.builtin.command: swapoff -a
  when: ansible_facts.swaptotal_mb > 0
  changed_when: true
- name: Keep swap off
  ansible.builtin.replace:
    path: /etc/fstab
    regexp: '^([^#].*\sswap\s.*)$'
    replace: '# \1'
- name: Collect the services
  ansible.builtin.service_facts:
- name: Stop the firewalls of distributions
  ansible.builtin.systemd_service:
    name: "{{ item }}"
    state: stopped
    enabled: false
  loop: [ufw.service, firewalld.service]
  when: item in ansible_facts.services and ansible_facts.services[item].status != 'not-found'
- name: Make directories
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    mode: "0755"
  loop:
    - "{{ bin_dir }}"
    - "{{ images_dir }}"
    - /etc/kubernetes
    - /etc/kubernetes/pki
    - /etc/cni/net.d
    - /etc/containerd
    - /opt/cni/bin
    - /var/lib/kubelet
    - /var/lib/kube-proxy
    - /var/log/journal
    - /etc/systemd/journald.conf.d
    - /etc/systemd/system.conf.d
- name: Name the kernel's modules
  ansible.builtin.copy:
    dest: /etc/modules-load.d/kubernetes.conf
    content: "{{ host_modules | join('\n') }}\n"
    mode: "0644"
- name: Load the kernel's modules
  ansible.builtin.command: "modprobe {{ item }}"
  loop: "{{ host_modules }}"
  changed_when: false
- name: Write the kernel's settings
  ansible.builtin.copy:
    dest: /etc/sysctl.d/90-kubernetes.conf
    content: |
      net.ipv4.ip_forward = 1
      net.bridge.bridge-nf-call-iptables = 1
    mode: "0644"
- name: Apply the kernel's settings
  ansible.builtin.command: sysctl -p /etc/sysctl.d/90-kubernetes.conf
  changed_when: true
- name: Raise the limits of logins
  ansible.builtin.copy:
    dest: /etc/security/limits.d/30-kubernetes.conf
    content: |
      * soft nofile 65535
      * hard nofile 65535
    mode: "0644"
- name: Raise the limits of services
  ansible.builtin.copy:
    dest: /etc/systemd/system.conf.d/30-kubernetes.conf
    content: |
      [Manager]
      DefaultLimitNOFILE=65535
    mode: "0644"
- name: Bound the journal
  ansible.builtin.copy:
    dest: /etc/systemd/journald.conf.d/95-kubernetes.conf
    content: |
      [Journal]
      Storage=persistent
      SystemMaxUse=1G
      ForwardToSyslog=no
    mode: "0644"
  register: journal
- name: Restart the journal # noqa: no-handler
  ansible.builtin.systemd_service:
    name: systemd-journald.service
    state: restarted
  when: journal is changed
- name: Put the binaries on the path
  ansible.builtin.copy:
    dest: /etc/profile.d/kubernetes.sh
    content: |
      export PATH={{ bin_dir }}:$PATH
    mode: "0644"
- name: Wait until the API can be reached from here
  ansible.builtin.wait_for:
    host: "{{ api_endpoint | split(':') | first }}"
    port: "{{ api_endpoint | split(':') | last }}"
    timeout: 30
