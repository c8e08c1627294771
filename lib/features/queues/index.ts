/**
 * queue: an app's side of the job queues, and the entry `skein/queue`.
 * @module
 */
export { FinalError } from './final-error.js'
export { createQueue } from './queue.js'
export type {
  AddedJob,
  AddOptions,
  FailedJob,
  Job,
  JobDefaults,
  JobKeys,
  JobOptions,
  JobWrite,
  Queue,
  QueueCall,
  QueueWorker,
  ResultOptions,
  WorkOptions,
} from './types.js'
