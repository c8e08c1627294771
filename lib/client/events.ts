/** The public `events`. */
import { types } from 'node:util'
import type { Clock } from '../base/clock.js'
import { SkeinError } from '../base/errors.js'
import { pause } from '../base/pause.js'
import { retryClassOf } from '../base/retry.js'
import { headOf, invalidOption, refuseUnknown, sharedOptions, withoutRequestId } from '../contract/call-options.js'
import type { ControlCaller } from '../contract/control.js'
import type { ClusterEvent, EventOptions } from '../contract/events.js'

/** How often a follower asks. An empty answer costs the leader one round of heartbeats. */
const followEveryMs = 300

export function events(caller: ControlCaller, clock: Clock, o: EventOptions = {}): AsyncIterable<ClusterEvent> {
  refuseUnknown('events', o, ['since', 'follow', 'signal'], sharedOptions)
  const { since = new Date(0), follow = false } = o
  if (!types.isDate(since) || Number.isNaN(since.getTime()))
    throw invalidOption('since', 'events: since: expected a valid Date', undefined)
  if (typeof follow !== 'boolean') throw invalidOption('follow', 'events: follow: expected true or false', follow)
  let after = 0
  async function* unread(): AsyncGenerator<ClusterEvent> {
    const { items, newest, stale } = await caller.call(
      'events.list',
      { after, sinceMs: since.getTime() },
      headOf('events', withoutRequestId(o)),
    )
    if (stale === true && items.length === 0 && !follow) {
      // An empty answer has no event that could carry the mark.
      const { voters, reachable } = (await caller.call('status', {}, headOf('events', withoutRequestId(o)))).quorum
      const words = 'events refused: the manager has no quorum, and may lack the events of that time. Bring managers back'
      throw new SkeinError('ERR_SKEIN_NO_QUORUM', words, { voters, reachable })
    }
    after = Math.max(after, newest) // a manager without quorum may be behind
    yield* stale === true ? items.map((event) => ({ ...event, stale })) : items
  }
  async function* followed(): AsyncGenerator<ClusterEvent> {
    const over = AbortSignal.any([o.signal, caller.stopping].filter((signal) => signal !== undefined))
    while (!over.aborted) {
      try {
        yield* unread()
      } catch (error) {
        if (!over.aborted && retryClassOf(error) === undefined) throw error
      }
      await pause(clock, followEveryMs, over)
    }
  }
  return follow ? followed() : unread()
}
