# The account of the peer, with the fewest rights that the kubernetes driver needs.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: skein
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: skein
rules:
  - { apiGroups: [""], resources: [pods], verbs: [create, get, list, watch, patch, delete] }
  - { apiGroups: [""], resources: [pods/log], verbs: [get] }
  - { apiGroups: [""], resources: [pods/exec], verbs: [create, get] }
  - { apiGroups: [""], resources: [secrets], verbs: [create] }
  - { apiGroups: [""], resources: [events], verbs: [list] }
  - { apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [create, list, patch, delete] }
  - { apiGroups: [metrics.k8s.io], resources: [pods], verbs: [list] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: skein
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: skein }
subjects:
  - { kind: ServiceAccount, name: skein }
