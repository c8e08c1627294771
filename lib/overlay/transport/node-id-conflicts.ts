import { parseHostPort } from '../../base/host-port.js'
import type { NodeIdConflict } from '../../model/nodes/duplicates.js'
import type { ProbedLink } from './duplicate-ids.js'

/**
 * The existing connection of a node. `probe()` asks its process for a sign of life and returns a rising number. `ackedProbe` is
 * the last number that was answered.
 */
type Holder = ProbedLink & { readonly remote: string }

interface Claim {
  readonly holder: Holder
  /** The probe that the holder was sent after the first claim. */
  readonly probe: number
  readonly remote: string
  readonly atMs: number
}

/** A refused process stops, so its claim is kept long enough for somebody to see it. */
const claimRetentionMs = 600_000

/**
 * Records when a second process tries to connect with the id of a node that is already connected (the holder). It counts as a
 * conflict only if the holder then answers a probe, because the claim may otherwise be a restart after a crash.
 */
export class NodeIdConflicts {
  readonly #claims = new Map<string, Claim>()

  claimed(node: string, remote: string, holder: Holder, nowMs: number): void {
    this.#expire(nowMs)
    const last = this.#claims.get(node)
    // A later claim may be the holder's own restart after a crash, so it needs a probe of its own.
    const isOpen = last?.holder === holder && holder.ackedProbe < last.probe
    this.#claims.set(node, { holder, probe: isOpen ? last.probe : holder.probe(), remote, atMs: nowMs })
  }

  list(nowMs: number): readonly NodeIdConflict[] {
    this.#expire(nowMs)
    return [...this.#claims].flatMap(([node, { holder, probe, remote }]) =>
      holder.ackedProbe >= probe ? { node, holder: hostOf(holder.remote), refused: hostOf(remote) } : [],
    )
  }

  #expire(nowMs: number): void {
    for (const [node, { atMs }] of this.#claims) if (nowMs - atMs >= claimRetentionMs) this.#claims.delete(node)
  }
}

function hostOf(remote: string): string {
  return parseHostPort(remote)?.host ?? remote
}
