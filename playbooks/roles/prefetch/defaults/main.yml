---
prefetch_packages: [containerd]
