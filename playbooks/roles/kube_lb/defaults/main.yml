---
kube_lb_maxconn: 4000
kube_lb_wanted: "{{ loadbalancer == 'local' }}"

_kube_lb_bundle:
  files:
    - dest: /etc/kube-lb/haproxy.cfg
      template: kube-lb/haproxy.cfg.j2
      members: backends
      when: "{{ kube_lb_wanted }}"
      units: [kube-lb.service]
      check: [/usr/sbin/haproxy, -c, -f]
    - dest: /etc/systemd/system/kube-lb.service
      template: kube-lb/kube-lb.service.j2
      when: "{{ kube_lb_wanted }}"
      units: [kube-lb.service]
  units:
    - name: kube-lb.service
      reload: true
      when: "{{ kube_lb_wanted }}"
