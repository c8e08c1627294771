/** The public types and RPC declarations with which callers read what a queue job waits for. See docs/guides/queues/flows.md. */

import * as v from 'valibot'
import { isName, type QueueJobState, queueNameMessage } from '../../../model/apps/queue.js'
import { levelFor } from '../../../model/capabilities.js'
import { defineMethod, returns } from '../define.js'
import { count } from '../schemas.js'

/** The jobs that a job waits for, or those that wait for it. */
export interface LinkedJobs {
  /** How many there are. */
  readonly total: number
  /** At most 100 of them. Of dependencies, the dead and cancelled ones come first, and the completed ones last. */
  readonly items: readonly { readonly queue: string; readonly id: string; readonly state: QueueJobState }[]
}

/** `gone`: the job is not kept. A completed job with `error` has lost its result. @internal */
export interface JobEnding {
  readonly id: string
  /** Repeats the job's entry in the request's `versions`. */
  readonly version?: number
  readonly state: 'completed' | 'dead' | 'cancelled' | 'gone'
  readonly result?: Uint8Array
  readonly error?: string
  readonly stack?: string
}

/** @internal */
export interface DependencyEnding extends JobEnding {
  readonly queue: string
}

/** @internal */
export interface DependencyPage {
  readonly items: readonly DependencyEnding[]
  /** The `from` of the next page. */
  readonly next?: number
}

const name = v.custom<string>(isName, queueNameMessage)

/** @internal */
export const jobFlowMethods = {
  /** Reads the outcomes of a job's dependencies from position `from` on. With `of`, only those in that queue. */
  'queues.dependencies': defineMethod({
    params: v.strictObject({ queue: name, id: name, of: v.optional(name), from: count }),
    result: returns<DependencyPage>(),
    effect: 'read',
    access: 'everybody',
    keyRole: 'coordinator',
    level: levelFor('jobFlows'),
    isQueued: true,
  }),
}
