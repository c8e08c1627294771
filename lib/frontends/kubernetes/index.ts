/**
 * Converts a stack's service specs to Kubernetes manifests, for `skein stack export --kubernetes`. Every setting that has no
 * Kubernetes equivalent is reported as a note, so that nothing is lost unnoticed. The caller supplies all input, from a Compose
 * file or a running stack.
 *
 * May import: base, model, drivers, drivers/kubernetes (the mapping from a task to a pod). Must never know: clusters, stack files, the disk. Pure.
 * @module
 */
export { exportStack } from './export.js'
export type { ExportInput, ExportNote, LocalFile, LocalPath, PayloadOrigin } from './input.js'
export { printManifests } from './print.js'
