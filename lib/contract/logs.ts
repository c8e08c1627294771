/** The output of tasks. */

import * as v from 'valibot'
import type { Checked } from './define.js'
import { returns, verb } from './define.js'
import { LogPosition } from './log-position.js'
import { count, ref } from './schemas.js'

export interface LogLine {
  /** The task that wrote the line. In an access log, the task that got the request, or '' if none did. */
  readonly task: string
  /** The node on which the task ran. In an access log, the node that took the request. */
  readonly node: string
  /** The stream to which the task wrote. */
  readonly stream: 'stdout' | 'stderr'
  /** When the line was written, by the clock of the task's node. */
  readonly at: Date
  /** The line without its line break. */
  readonly text: string
  /** The raw line. Present only if it is not valid UTF-8, in which case `text` has U+FFFD in place of the invalid bytes. */
  readonly bytes?: Uint8Array
  /** The line is longer than 16 KiB and continues in the next `LogLine` of the same task and stream. */
  readonly continues?: true
}

/** @internal */
const logRequest = v.strictObject({
  service: v.optional(ref),
  task: v.optional(ref),
  follow: v.boolean(),
  /** Ends a followed stream when the job in `service` has ended and all its output was sent. */
  untilJobEnds: v.optional(v.boolean()),
  /** The access log of `service`, instead of its tasks' output. */
  access: v.optional(v.boolean()),
  tail: v.optional(count),
  sinceMs: v.optional(v.number()),
  streams: v.optional(v.array(v.picklist(['stdout', 'stderr']))),
})

/** @internal */
export type LogRequest = Checked<v.InferOutput<typeof logRequest>>

/** @internal */
export const logVerbs = {
  logs: verb({
    params: logRequest,
    result: returns<LogLine>(),
    effect: 'stream',
    servedBy: 'leader',
    access: 'everybody',
    keyRole: 'viewer',
    level: 1,
    cursor: (request) => (request.follow ? new LogPosition(request) : undefined),
  }),
}
