/**
 * A simulated failure detector. It sends no probes: it reads the state of the simulated network, and reports changes after the
 * delays that SWIM would have.
 */
import type { Clock } from '../../../../lib/base/clock.js'
import type { MembershipView } from '../../../../lib/control/dispatcher/index.js'
import type { MemberLiveness } from '../../../../lib/control/dispatcher/node-liveness.js'
import type { Network, Socket } from './network.js'
import type { Time } from './time.js'

interface Watched {
  readonly host: string
  member: MemberLiveness
  cancels: (() => void)[]
}

type Process = { readonly hasLeft: boolean } | undefined

export class SimulatedMembership<Far extends Process> implements MembershipView {
  readonly #time: Time
  readonly #network: Network<Far>
  readonly #clock: Clock
  readonly #host: string
  readonly #watched = new Map<string, Watched & { socket: Socket<Far>; isHeard: boolean }>()
  readonly #observers = new Set<() => void>()

  constructor(time: Time, network: Network<Far>, { host, clock }: Pick<Socket<Far>, 'host' | 'clock'>) {
    this.#time = time
    this.#network = network
    this.#clock = clock
    this.#host = host
  }

  member(node: string): MemberLiveness | undefined {
    const watched = this.#watched.get(node)
    return watched?.isHeard ? { ...watched.member, heardMs: this.#clock.now() } : watched?.member
  }

  observe(changed: () => void): () => void {
    this.#observers.add(changed)
    return () => void this.#observers.delete(changed)
  }

  /** Updates the members' states from the network. Call it whenever the network changes. */
  check(): void {
    const nowMs = this.#clock.now()
    const reachable = this.#network.sockets.filter(
      ({ host, owner }) => owner !== undefined && !owner.hasLeft && this.#network.reaches(this.#host, host),
    )
    for (const socket of reachable) {
      const was = this.#watched.get(socket.node)
      if (was?.isHeard) continue
      for (const cancel of was?.cancels ?? []) cancel()
      const member = { state: 'alive', accusers: 0, isRefused: false, sinceMs: nowMs, heardMs: nowMs } as const
      this.#watched.set(socket.node, { host: socket.host, socket, isHeard: true, member, cancels: [] })
      this.#clock.after(1, () => this.#notify())
    }
    for (const watched of this.#watched.values()) {
      if (!watched.isHeard || reachable.includes(watched.socket)) continue
      watched.isHeard = false
      watched.member = { ...watched.member, heardMs: nowMs }
      const hasLeft = watched.socket.owner?.hasLeft && this.#network.reaches(this.#host, watched.host)
      const failsAfterMs = this.#network.isCut(this.#host) ? 12_000 : this.#time.between(2_500, 5_000)
      watched.cancels = hasLeft
        ? [this.#report(watched, 'left', 20)]
        : [this.#report(watched, 'suspect', 1_000), this.#report(watched, 'failed', failsAfterMs)]
    }
  }

  #report(watched: Watched, state: MemberLiveness['state'], afterMs: number): () => void {
    return this.#clock.after(afterMs, () => {
      // `accusers` is how many members suspect the node. `isRefused` means that its host is reachable, but nothing listens there.
      const accusers = Math.max(1, [...this.#watched.values()].filter(({ isHeard }) => isHeard).length)
      const isRefused = this.#network.dial(this.#host, watched.host) === 'refused'
      watched.member = { ...watched.member, state, accusers, isRefused, sinceMs: this.#clock.now() }
      this.#notify()
    })
  }

  #notify(): void {
    for (const changed of [...this.#observers]) changed()
  }
}
