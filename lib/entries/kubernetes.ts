/**
 * `skein/kubernetes`: a driver that runs tasks as Kubernetes pods. The peer must run as a pod itself. It is a preview; see
 * docs/reference/stability.md.
 * @module
 */

export { kubernetesDriver } from '../runtime/drivers/kubernetes/kubernetes-driver.js'
export type { KubernetesDriverOptions } from '../runtime/drivers/kubernetes/options.js'
