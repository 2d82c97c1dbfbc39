---
argument_specs:
  main:
    short_description: Kube-apiserver runs
    options:
      kube_apiserver_anonymous_auth:
        type: bool
        description: Load balancers check /readyz without a certificate.
      kube_apiserver_etcd_servers:
        type: list
        description: Client URLs, the local member first.
        elements: str
      kube_apiserver_issuer:
        type: str
        description: Issuer of service account tokens; never changes in a cluster.
      kube_apiserver_pki:
        type: str
        description: Directory on this machine with the certificates for this host; empty to leave what is there.
      kube_apiserver_extra_args:
        type: dict
        description: Flags of kube-apiserver, in place of scaler's or beside them.
      kube_apiserver_files:
        type: dict
        description: Files that those flags name, each path on the master with the file on this machine.
      kube_apiserver_environment:
        type: list
        elements: str
        description: Environment of kube-apiserver, as NAME=VALUE.
