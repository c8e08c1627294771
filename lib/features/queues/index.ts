/**
 * queue: an app's side of the job queues, and the entry `skein/queue`.
 * @module
 */
export { FinalError } from './final-error.js'
export { createQueue } from './queue.js'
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
} from './types.js'
