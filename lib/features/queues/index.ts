/**
 * queue: the code behind `skein/queue`, with which an app adds jobs to durable queues and runs workers for them. Jobs are stored
 * in the replicated cluster state. A worker holds its jobs under a lease, so they go to another worker if its process dies.
 * @module
 */

export { FinalError } from './final-error.js'
export { createQueue } from './queue.js'
export { RetryLaterError } from './retry-later-error.js'
export type { Job, Queue, WorkOptions } from './types.js'
