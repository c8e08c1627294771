/**
 * kubernetes: turns a stack into Kubernetes' manifests, and names every setting that has no counterpart there.
 *
 * May import: base, model, drivers, drivers/kubernetes (the mapping from a task to a pod). Must never know: clusters, stack files, the disk. Pure.
 * @module
 */
export { exportStack } from './export.js'
export type { ExportInput, ExportNote, LocalFile, LocalPath, PayloadOrigin } from './input.js'
export { printManifests } from './print.js'
