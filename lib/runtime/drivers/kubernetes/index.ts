/**
 * drivers/kubernetes: runs tasks as pods, from a peer that is a pod itself.
 * Preview: see docs/reference/stability.md.
 *
 * May import: base, model, drivers. Must never know: the cluster, sessions, why a task exists.
 * @module
 */
export { kubernetesDriver } from './kubernetes-driver.js'
export type { KubernetesDriverOptions } from './options.js'
