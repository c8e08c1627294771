/** The output of tasks. */

export interface LogLine {
  readonly task: string
  readonly node: string
  readonly stream: 'stdout' | 'stderr'
  readonly at: Date
  readonly text: string
  /** The raw line. Present only if it is not valid UTF-8, in which case `text` has U+FFFD in place of the invalid bytes. */
  readonly bytes?: Uint8Array
  /** The line is longer than 16 KiB and continues in the next `LogLine` of the same task and stream. */
  readonly continues?: true
}

export interface LogRequest {
  readonly service?: string
  readonly task?: string
  readonly follow: boolean
  /** Ends a followed stream when the job in `service` has ended and all its output was sent. */
  readonly untilJobEnds?: boolean
  readonly tail?: number
  readonly sinceMs?: number
  readonly streams?: readonly ('stdout' | 'stderr')[]
}
