/**
 * `skein/node-cron`: makes node-cron's `distributed: true` run each scheduled execution in only one process of the cluster.
 * @module
 */

export { type RunCoordinator, runCoordinator } from '../features/coordination/node-cron.js'
