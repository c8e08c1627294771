/** The data of `skein doctor --report`. See docs/guides/troubleshooting.md. */

import * as v from 'valibot'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import { ref } from '../schemas.js'

/** The options of `bugReport`. */
export interface BugReportOptions extends Call {
  /** The name or id of a node whose log must be included, even if the cluster is too large to ask every node. */
  readonly node?: string | undefined
}

/** Diagnostic data without secrets, to be saved as JSON. */
export interface BugReport {
  /** When the report was made. */
  readonly createdAt: Date
  /** What could not be collected, such as `log of m2`, and the error code or the limit that prevented it. */
  readonly missing: readonly { readonly what: string; readonly why: string }[]
  /** Versions, status, problems, events, peer logs and more. They are meant for people, and change between releases. */
  readonly sections: Readonly<Record<string, unknown>>
}

/** @internal */
export const peerLogLimits = { lines: 200, textChars: 200 } as const

const text = v.pipe(v.string(), v.maxLength(peerLogLimits.textChars))
const fields = v.record(text, v.union([text, v.number(), v.boolean()]))
const logEntry = v.object({
  at: v.date(),
  level: v.picklist(['info', 'warn', 'error']),
  phrase: text,
  fields,
  /** How often the entry has occurred in a row. `at` is the last time. */
  count: v.number(),
})

/**
 * One peer's part of a bug report: process details, Raft metrics and recent log lines.
 * @internal
 */
export const peerReportSchema = v.object({
  name: text,
  process: fields,
  raft: fields,
  log: v.pipe(v.array(logEntry), v.maxLength(peerLogLimits.lines)),
})

/** @internal */
export type PeerReport = v.InferOutput<typeof peerReportSchema>

/** @internal */
export type PeerReportFetcher = (node: string, address: string) => Promise<PeerReport>

/** @internal */
export const bugReportMethods = {
  /**
   * Any manager asks the node `ref` directly, without the leader (`stale: 'always'`). Without `ref`, it reports on itself. The
   * caller needs a manager's credentials (`access`) or a cluster admin's access key (`keyRole`).
   */
  'nodes.report': defineMethod({
    params: v.strictObject({ ref: v.exactOptional(ref) }),
    result: returns<PeerReport>(),
    effect: 'read',
    stale: 'always',
    access: 'operators',
    keyRole: 'clusterAdmin',
  }),
}
