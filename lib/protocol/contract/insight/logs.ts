/**
 * The public types and RPC declaration for reading and searching the output of tasks. The leader gathers the lines from the nodes
 * that store them. `../define.ts` explains the fields of a declaration.
 */

import * as v from 'valibot'
import { LogPosition } from '../../../model/tasks/log-position.js'
import type { LogOptions } from '../../../model/tasks/task-io.js'
import type { Validated } from '../define.js'
import { defineMethod, returns } from '../define.js'
import { count, ref } from '../schemas.js'

/** One line of output, with the task and the node that it came from. */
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
  /** The running process has not ended this line yet. Only a search without `follow` yields such a line. */
  readonly unfinished?: true
  /** The position after this line, for the option `after`. Only a read with `head` has it. */
  readonly cursor?: string
  /**
   * The line is from skein, and says why the response is incomplete. Its `task` is ''.
   * - `unanswered`: `node` did not respond. If `node` is '', no manager responded.
   * - `cut`: lines were left out, because the response reached its limit of size or time.
   * - `deleted`: the asked time begins before the lines that `node` still keeps.
   * - `tailed`: there are more lines than `tail` or `head` asked for. Only with `coverage`.
   */
  readonly notice?: 'unanswered' | 'cut' | 'deleted' | 'tailed'
}

/** With `grep`, `until` or `head`, the call is a search: it yields the newest 10,000 matches, and `tail` counts over all tasks together. */
export interface LogSearchOptions extends LogOptions {
  /** Only lines that contain this text, of at most 256 characters. It is no regular expression. */
  readonly grep?: string | undefined
  /** `grep` matches upper and lower case alike. Default false. */
  readonly ignoreCase?: boolean | undefined
  /** Leaves out newer lines. It does not go with `follow`. */
  readonly until?: Date | undefined
  /** The number of oldest lines to return. It does not go with `tail`, `follow` or `access`. */
  readonly head?: number | undefined
  /** Continues after the line with this `cursor`, also within a millisecond. It needs `head`, and the same filters. */
  readonly after?: string | undefined
  /** A match of `grep` brings the whole stack trace that it begins or is part of. Default false. */
  readonly traces?: boolean | undefined
  /** Yields every notice: also `tailed`, and `deleted` and `unanswered` in a read without a filter. Default false. */
  readonly coverage?: boolean | undefined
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
  untilMs: v.optional(v.number()),
  grep: v.optional(
    v.pipe(v.string(), v.maxLength(256, 'expected at most 256 characters'), v.excludes('\n', 'expected one line of text')),
  ),
  ignoreCase: v.optional(v.boolean()),
  head: v.optional(count),
  traces: v.optional(v.boolean()),
  coverage: v.optional(v.boolean()),
  /**
   * From the leader to a node: the lines that the node keeps of a service, of one slot (replica), or of one attempt
   * (`generation`) in that slot.
   */
  kept: v.optional(v.strictObject({ slot: v.optional(count), generation: v.optional(count) })),
})

/**
 * A line as a node sends it. Only the response to `kept` has `task`. That response begins with the mark `begin`, whose `at` is the
 * node's time: a following reader gets the earlier lines in this response, and must follow the tasks from then on.
 * @internal
 */
export interface NodeLine extends Omit<LogLine, 'task' | 'node' | 'notice' | 'cursor'> {
  readonly task?: string
  readonly mark?: 'begin' | 'full' | 'late'
  /** On the first mark: the lines follow in the order of time. A node of 0.10.0 sends one task after the other. */
  readonly isSorted?: true
  /**
   * Lines up to these times may have been deleted, because of their age (`agedMs`) or to free disk space (`deletedMs`). They are
   * sent at the end of the response in a second `begin` mark.
   */
  readonly agedMs?: number
  readonly deletedMs?: number
}

/** @internal */
export type LogRequest = Validated<v.InferOutput<typeof logRequest>>

/**
 * Any peer or client may read logs (`access`), but an access key needs at least the role `viewer`. `cursor` lets a followed
 * stream resume after a break without repeating lines.
 * @internal
 */
export const logMethods = {
  logs: defineMethod({
    params: logRequest,
    result: returns<LogLine>(),
    effect: 'stream',
    servedBy: 'leader',
    access: 'everybody',
    keyRole: 'viewer',
    cursor: (request) => (request.follow ? new LogPosition(request) : undefined),
  }),
}
