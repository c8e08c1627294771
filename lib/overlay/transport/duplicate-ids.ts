import { SkeinError } from '../../base/errors.js'

/** The part of a link (a connection to another peer) that is needed to check that the remote process is alive. */
export interface ProbedLink {
  /** A random id that the remote process chose at its start. */
  readonly instance: string
  /** The last probe answered, or 0. Other traffic proves nothing, because it may have been in flight when the peer died. */
  readonly ackedProbe: number
  /** Asks for a sign of life. Returns the probe's number, larger each time. */
  probe(): number
}

interface Probe {
  readonly number: number
  readonly sentMs: number
}

/** A link that does not answer a probe within this time may be replaced. */
const responseTimeoutMs = 1_000
/** How long a probe's result is valid. A refused process retries well within this time. */
const validMs = 30_000

/**
 * Prefixes the instance id (a random id per process start) of a worker that was started under a name other than its node's.
 */
export const renamedMark = 'other-'

/**
 * True if the connected process (`holder`) must give its node id up to the new one. That is so if only the holder was started
 * under another name, because it is then probably a clone of the claimant.
 */
export function yieldsTo(holder: string, claimant: string): boolean {
  return holder.startsWith(renamedMark) && !claimant.startsWith(renamedMark)
}

/**
 * Handles two processes with one node id, caused by a copied data directory or a restart after an unnoticed crash. The new
 * process waits while the old link is probed, and is refused as long as the old process responds.
 */
export class DuplicateIds {
  readonly #probes = new WeakMap<ProbedLink, Probe>()

  /**
   * Returns undefined if the process `instance` may replace the existing link `before`, and otherwise the error with which to
   * refuse it. Called for each connection attempt.
   */
  check(node: string, instance: string, before: ProbedLink | undefined, nowMs: number): SkeinError | undefined {
    if (before === undefined || before.instance === instance) return undefined
    const last = this.#probes.get(before)
    // Ignore an old probe, because the process may have died since.
    const probe = last !== undefined && nowMs - last.sentMs < validMs ? last : undefined
    const hasResponded = probe !== undefined && before.ackedProbe >= probe.number
    if (probe === undefined || hasResponded) this.#probes.set(before, { number: before.probe(), sentMs: nowMs })
    if (hasResponded) {
      const message = `another process runs as node ${node} and answers: was its data directory copied? Stop one of the two, and give a new peer an empty directory`
      return new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'node', name: node })
    }
    if (probe !== undefined && nowMs - probe.sentMs >= responseTimeoutMs) return undefined
    return new SkeinError('ERR_SKEIN_BUSY', `an older link of node ${node} is up and was asked for a sign of life; try again`, {
      limit: 'links of a node',
    })
  }
}
