/**
 * The messages of the `agent.dial` RPC, which tests connectivity between nodes. A manager asks a node to connect to (dial) other
 * nodes' addresses, and sends it the earlier results that concern it. A `fault` is the reason why a connection failed.
 */
import * as v from 'valibot'

/** Allows for two lost SYNs, which Linux repeats after 1 and 3 s. */
export const dialMs = 4_000
/** Covers a node's dials, and fits into the default deadline of a call. */
export const dialResponseMs = dialMs + 1_500
export const faultLengthMax = 300

const text = v.string()
const fault = v.exactOptional(v.pipe(text, v.maxLength(faultLengthMax)))

export const dialRequestSchema = v.object({
  /** A manager passes on a request for another node. */
  node: text,
  targets: v.array(v.object({ id: text, address: text })),
  /**
   * Whether others can dial this node. If not, it opens the tunnels for proxied traffic itself, `except` to the listed nodes.
   * Absent while its address is untried.
   */
  own: v.exactOptional(v.object({ isDiallable: v.boolean(), except: v.array(text) })),
  /** The leader's results, for the other managers. */
  dials: v.exactOptional(v.array(v.object({ from: text, to: text, address: text, fault }))),
})

/** One result for each target, in order. Null if the attempt was inconclusive. */
export const dialResponseSchema = v.array(v.nullable(v.object({ fault })))

export type DialRequest = v.InferOutput<typeof dialRequestSchema>
export type DialResponse = v.InferOutput<typeof dialResponseSchema>
export type DialRequester = (request: DialRequest) => Promise<unknown>
