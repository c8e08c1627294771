/**
 * The Kubernetes driver runs skein's tasks as pods, which Kubernetes places on its own nodes. The peer must run as a pod itself,
 * because it uses that pod's service account.
 * Preview: see docs/reference/stability.md.
 *
 * May import: base, storage, model, drivers. Must never know: the cluster, sessions, why a task exists.
 * @module
 */

export { kubernetesDriver } from './kubernetes-driver.js'
export type { KubernetesDriverOptions } from './options.js'
