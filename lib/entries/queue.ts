/**
 * `skein/queue`: durable job queues, and the workers that run their jobs. Start with `createQueue`.
 * @module
 */

export { FinalError } from '../features/queues/final-error.js'
export { createQueue } from '../features/queues/queue.js'
export { RetryLaterError } from '../features/queues/retry-later-error.js'
export type {
  AddedJob,
  AddedSchedule,
  AddOptions,
  AddTrace,
  AttemptTrace,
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
  ScheduleOptions,
  WorkOptions,
} from '../features/queues/types.js'
