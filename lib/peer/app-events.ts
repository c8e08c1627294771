/** Isolates the peer from the app's listeners and logger. Their exceptions become process warnings. */
import { EventEmitter } from 'node:events'
import type { Logger } from '../base/logger.js'
import { nearest } from '../base/text/nearest.js'
import { notifySafely } from '../base/user-code.js'
import type { PeerEvents } from './types.js'

const peerEvents = Object.keys({ leader: 0, role: 0, member: 0, stall: 0 } satisfies Record<keyof PeerEvents, 0>)
/** Generic `EventEmitter` events, which libraries may listen for on any emitter. They cause no warning. */
const emitterEvents = ['newListener', 'removeListener', 'error']

export class AppEvents extends EventEmitter<PeerEvents> {
  #isLeaderLost = false

  /** Raft reports no leader at each step of an election. The app is notified of the first step only. */
  leaderChanged(leader: string | undefined, term: number): void {
    const wasLost = this.#isLeaderLost
    this.#isLeaderLost = leader === undefined
    if (!(wasLost && this.#isLeaderLost)) this.notify('leader', { leader, term })
  }

  /** Never throws: it is called from inside Raft, and the same faulty listener may run on every manager. */
  notify<E extends keyof PeerEvents>(event: E, payload: PeerEvents[E][0]): void {
    for (const listener of this.rawListeners(event as keyof PeerEvents))
      notifySafely(`a listener for '${event}'`, () => Reflect.apply(listener, this, [payload]))
  }
}

/** Warns about an event name that a peer never emits. Does not throw, because earlier releases accepted any name. */
export function warnIfUnknown(call: 'on' | 'off', event: unknown, logger: Pick<Logger, 'warn'>): void {
  const name = String(event)
  if (typeof event === 'symbol' || peerEvents.includes(name) || emitterEvents.includes(name)) return
  const near = nearest(name, peerEvents)
  const hint = near === undefined ? '' : `did you mean '${near}'? `
  logger.warn({ event: name }, `peer.${call}: a peer never emits '${name}'; ${hint}known events: ${peerEvents.join(', ')}`)
}
