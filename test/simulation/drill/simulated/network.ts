/**
 * The network of the simulated cluster. It keeps one link between any two processes that can reach each other. Cutting a host's
 * "cable" disconnects it from all other hosts.
 */
import type { Clock } from '../../../../lib/base/clock.js'
import type { DialResult } from '../../../../lib/control/dispatcher/exit-probes.js'
import type { Evidence } from '../../../../lib/overlay/transport/transport.js'
import type { NodeLoad } from '../../../../lib/protocol/contract/nodes.js'
import { Link, type SimLinkDeps } from './link.js'
import type { Time } from './time.js'

/** A process on the network. */
export interface Socket<Far> {
  readonly host: string
  readonly node: string
  readonly clock: Clock
  readonly links: Map<string, Link<Far>>
  readonly owner: Far
  /** `evidence` says how the link ended, and is undefined for a new link. */
  linkChanged(other: Socket<Far>, evidence: Evidence | undefined): void
}

/** The transport's default for `silentAfterMs`. */
const silentAfterMs = 8_000

export class Network<Far> {
  /** Gossip is not simulated, so a node reports its load only when its disk stalls or recovers. */
  readonly loads = new Map<string, NodeLoad>()
  readonly loadListeners = new Set<(node: string) => void>()
  readonly #time: Time
  readonly #latencyMs: number
  readonly #sockets = new Set<Socket<Far>>()
  /** The number of active cuts of each host. */
  readonly #cuts = new Map<string, number>()
  readonly #observers = new Set<() => void>()
  /** Resumes the connections that a cut holds up. */
  readonly #stalled = new Set<() => void>()

  constructor(time: Time) {
    this.#time = time
    this.#latencyMs = [1, 2, 5, 20][time.between(0, 3)] ?? 1
  }

  isCut(host: string): boolean {
    return (this.#cuts.get(host) ?? 0) > 0
  }

  reaches(from: string, to: string): boolean {
    return from === to || !(this.isCut(from) || this.isCut(to))
  }

  get sockets(): readonly Socket<Far>[] {
    return [...this.#sockets]
  }

  dial(from: string, to: string): DialResult {
    if (!this.reaches(from, to)) return 'silent'
    return this.sockets.some(({ host }) => host === to) ? 'accepting' : 'refused'
  }

  /** Calls `changed` whenever a cable or a process comes or goes. */
  observe(changed: () => void): () => void {
    this.#observers.add(changed)
    return () => void this.#observers.delete(changed)
  }

  /** Reports that a process has changed its state. */
  announce(): void {
    this.#changed(0)
  }

  /** Disconnects the host, and returns the function that reconnects it. */
  cut(host: string): () => void {
    this.#cuts.set(host, (this.#cuts.get(host) ?? 0) + 1)
    this.#changed(0)
    return () => {
      this.#cuts.set(host, (this.#cuts.get(host) ?? 0) - 1)
      for (const resume of [...this.#stalled]) this.#time.clock.after(this.#time.between(1, 1_000), resume)
      this.#changed(2_000)
    }
  }

  open(socket: Socket<Far>): void {
    this.#sockets.add(socket)
    this.#changed(100)
  }

  close(socket: Socket<Far>, evidence: 'closed' | 'reset'): void {
    this.#sockets.delete(socket)
    for (const link of socket.links.values()) link.drop(evidence)
    this.#changed(0)
  }

  #changed(linkWithinMs: number): void {
    for (const changed of this.#observers) changed()
    if (linkWithinMs > 0) this.#linkSoon(linkWithinMs)
  }

  #linkSoon(withinMs: number): void {
    this.#time.clock.after(this.#time.between(10, withinMs), () => {
      for (const one of this.#sockets)
        for (const other of this.#sockets) {
          const isLinked = one.links.has(other.node) || other.links.has(one.node)
          if (one.host < other.host && !isLinked && this.reaches(one.host, other.host)) this.#link(one, other)
        }
    })
  }

  #link(one: Socket<Far>, other: Socket<Far>): void {
    const timeOut = (): void => {
      for (const link of links) link.end('silent')
    }
    const links = Link.pair(this.#linkEndDeps(one, other, timeOut), this.#linkEndDeps(other, one, timeOut))
    one.links.set(other.node, links[0])
    other.links.set(one.node, links[1])
    one.linkChanged(other, undefined)
    other.linkChanged(one, undefined)
  }

  #linkEndDeps(near: Socket<Far>, far: Socket<Far>, timeOut: () => void): SimLinkDeps<Far> {
    const { clock } = this.#time
    const queue: (() => void)[] = []
    let cancelTimeOut: (() => void) | undefined
    const arrive = (): void => {
      if (!this.reaches(near.host, far.host)) {
        this.#stalled.add(arrive)
        cancelTimeOut ??= clock.after(silentAfterMs, timeOut)
        return
      }
      this.#stalled.delete(arrive)
      cancelTimeOut?.()
      cancelTimeOut = undefined
      for (const each of queue.splice(0)) each()
    }
    return {
      far: far.owner,
      node: far.node,
      clock: near.clock,
      carry: (message) => queue.push(message) === 1 && clock.after(this.#time.between(1, this.#latencyMs), arrive),
      ended: (evidence) => {
        near.links.delete(far.node)
        near.linkChanged(far, evidence)
        this.#linkSoon(500)
      },
    }
  }

  reportDisk(node: string, writeAgeMs: number): void {
    this.loads.set(node, { cpu: 0, memoryFreeBytes: 0, lagMs: 0, writeAgeMs })
    for (const listener of this.loadListeners) listener(node)
  }
}
