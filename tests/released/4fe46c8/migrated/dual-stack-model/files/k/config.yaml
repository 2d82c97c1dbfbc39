kind: K
