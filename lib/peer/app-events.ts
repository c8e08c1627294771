/** Isolates the peer from the app's listeners and logger. Their exceptions become process warnings. */
import { EventEmitter } from 'node:events'
import type { Logger } from '../base/logger.js'
import { nearest } from '../base/text/nearest.js'
import { queueMicrotask } from '../base/timers.js'
import { notifySafely } from '../base/user-code.js'
import type { PeerEvents } from './types.js'

const peerEvents = Object.keys({ leader: 0, role: 0, member: 0, stall: 0 } satisfies Record<keyof PeerEvents, 0>)
/** Generic `EventEmitter` events, which libraries may listen for on any emitter. They cause no warning. */
const emitterEvents = ['newListener', 'removeListener', 'error']

type LeaderEvent = PeerEvents['leader'][0]

export class AppEvents extends EventEmitter<PeerEvents> {
  #isLeaderLost = false
  /** The last `leader` event, while it still holds. */
  #present: LeaderEvent | undefined
  /** The present leader, while its name is unknown. */
  #unnamed: { readonly leader: string; readonly term: number } | undefined

  get knowsLeader(): boolean {
    return this.#present?.leader !== undefined
  }

  forgetLeader(): void {
    this.#present = undefined
    this.#unnamed = undefined
  }

  /**
   * Adds a listener. One for `leader` hears of the present leader once the caller's code has run, unless a newer event came first.
   * @param during Wraps that call.
   */
  listen(event: keyof PeerEvents, listener: (event: never) => void, during = (_: LeaderEvent, call: () => void) => call()): void {
    this.on(event, listener as never)
    const present = this.#present
    if (event !== 'leader' || present?.leader === undefined) return
    queueMicrotask(() => {
      if (this.#present === present && this.rawListeners(event).includes(listener as never))
        during(present, () => this.#call(event, listener, { ...present }))
    })
  }

  /**
   * Raft reports no leader at each step of an election. The app is notified of the first step only. A manager that joins hears
   * from its leader before it has that node's record, so an event without a name waits for `namesChanged`.
   */
  leaderChanged(event: LeaderEvent): void {
    const { leader, name, term } = event
    this.#unnamed = leader !== undefined && name === undefined ? { leader, term } : undefined
    if (this.#unnamed !== undefined) {
      this.#present = undefined
      return
    }
    const wasLost = this.#isLeaderLost
    this.#isLeaderLost = event.leader === undefined
    if (!(wasLost && this.#isLeaderLost)) this.notify('leader', event)
  }

  namesChanged(nameOf: (node: string) => string | undefined): void {
    if (this.#unnamed !== undefined) this.leaderChanged({ ...this.#unnamed, name: nameOf(this.#unnamed.leader) })
  }

  /** Never throws: it is called from inside Raft, and the same faulty listener may run on every manager. */
  notify<E extends keyof PeerEvents>(event: E, payload: PeerEvents[E][0]): void {
    if (event === 'leader') this.#present = { ...(payload as LeaderEvent) }
    for (const listener of this.rawListeners(event as keyof PeerEvents)) this.#call(event, listener, payload)
  }

  #call(event: keyof PeerEvents, listener: (event: never) => unknown, payload: unknown): void {
    notifySafely(`a listener for '${event}'`, () => Reflect.apply(listener, this, [payload]))
  }
}

/** Warns about an event name that a peer never emits. Like any EventEmitter, a peer accepts every name. */
export function warnIfUnknown(call: 'on' | 'off', event: unknown, logger: Pick<Logger, 'warn'>): void {
  const name = String(event)
  if (typeof event === 'symbol' || peerEvents.includes(name) || emitterEvents.includes(name)) return
  const near = nearest(name, peerEvents)
  const hint = near === undefined ? '' : `did you mean '${near}'? `
  logger.warn({ event: name }, `peer.${call}: a peer never emits '${name}'; ${hint}known events: ${peerEvents.join(', ')}`)
}
