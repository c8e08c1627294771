/**
 * Simulates processes that gossip in one scope (a separately replicated set of rows) over links of 100 Mbit/s and 50 ms, in
 * virtual time. A row's owner is the node that writes it. Most owners have no process here: their writes are injected into a
 * manager. Managers' names start with `m`.
 */
import { seededRandom } from '../../../../lib/base/random.js'
import { encode } from '../../../../lib/base/wire/codec.js'
import { string } from '../../../../lib/base/wire/decode.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { Gossip, type GossipTable } from '../../../../lib/overlay/gossip/index.js'
import type { Delta } from '../../../../lib/overlay/gossip/keyspace.js'
import { decodeGossip, deltaMessages, encodeGossip, type GossipMessage } from '../../../../lib/overlay/gossip/messages.js'
import type { GossipRole } from '../../../../lib/overlay/gossip/permissions.js'

const scope = 'network'
const delayMs = 50
const bytesPerMs = 12_500

export class Links {
  readonly clock = new ManualClock()
  readonly #random = seededRandom(5)
  readonly #nodes = new Map<string, Gossip>()
  readonly #freeAtMs = new Map<string, number>()
  readonly #versions = new Map<string, number>()
  /** Every message sent so far. A test resets this to start a measurement. */
  sent: { readonly from: string; readonly type: GossipMessage['type']; readonly bytes: number }[] = []

  add(self: string, part: GossipRole): Gossip {
    const { clock } = this
    const gossip = new Gossip({
      self,
      epoch: 1,
      clock,
      random: this.#random,
      accepts: (_scope, from, owner) => from === owner || from.startsWith('m'),
      tells: () => true,
      send: (to, bytes) => {
        this.sent.push({ from: self, type: decodeGossip(bytes).type, bytes: bytes.length })
        const link = `${self} ${to}`
        const freeAtMs = Math.max(clock.now(), this.#freeAtMs.get(link) ?? 0) + bytes.length / bytesPerMs
        this.#freeAtMs.set(link, freeAtMs)
        clock.after(freeAtMs + delayMs - clock.now(), () => this.#nodes.get(to)?.receive(self, bytes))
        return true
      },
    })
    gossip.join(scope, { part })
    gossip.start()
    this.#nodes.set(self, gossip)
    return gossip
  }

  /** Replaces a node's links. It replicates with its `partners`, and pushes updates to its `readers`. */
  link(
    self: string,
    { partners = [], readers = [] }: { readonly partners?: readonly string[]; readonly readers?: readonly string[] },
  ): void {
    this.#nodes.get(self)?.partners(scope, partners)
    this.#nodes.get(self)?.readers(scope, readers)
  }

  /** Each of these owners rewrites its rows, and a manager receives them. */
  write(owners: readonly string[], manager: string, rows = 1): void {
    const deltas = owners.map((owner): Delta => {
      const from = this.#versions.get(owner) ?? 0
      const max = from + rows
      this.#versions.set(owner, max)
      const sent = Array.from({ length: rows }, (_, at) => ({
        table: 'endpoints',
        key: `service0000a.${at}`,
        version: from + at + 1,
        value: encode(`${max}`.padEnd(70)),
      }))
      return { owner, epoch: 1, from, to: max, gc: 0, max, reset: false, rows: sent }
    })
    for (const message of deltaMessages(scope, deltas, { push: true }))
      this.#nodes.get(manager)?.receive('m0', encodeGossip(message))
  }

  /** Advances the clock until the condition holds. Returns the elapsed milliseconds, or infinity after five minutes. */
  until(holds: () => boolean): number {
    const fromMs = this.clock.now()
    while (!holds()) {
      if (this.clock.now() - fromMs > 300_000) return Number.POSITIVE_INFINITY
      this.clock.advance(50)
    }
    return this.clock.now() - fromMs
  }

  /** Whether a node has the latest write of each of these owners. */
  knows(node: string, owners: readonly string[]): boolean {
    const rows = this.table(node)
    return owners.every((owner) => Number(rows.get(owner, 'service0000a.0')) === this.#versions.get(owner))
  }

  table(node: string): GossipTable<string> {
    return (this.#nodes.get(node) as Gossip).table(scope, 'endpoints', string)
  }
}
