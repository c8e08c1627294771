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
  JobOutcome,
  JobRef,
  JobWrite,
  Queue,
  QueueCall,
  QueueWorker,
  ReplaceRule,
  ResultOptions,
  RetryLaterOptions,
  ScheduleOptions,
  TimingRule,
  WaitOptions,
  WorkOptions,
} from '../features/queues/types.js'
