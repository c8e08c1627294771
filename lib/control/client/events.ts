/**
 * The client's `cluster.events` and `cluster.audit`. Both read a history of numbered entries page by page, and with `follow` keep
 * polling for new ones.
 */

import { types } from 'node:util'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import { type NamespaceRef, namespaceRemoved } from '../../model/tenants/namespace.js'
import type { CallHead } from '../../protocol/contract/call.js'
import {
  headOf,
  invalidOption,
  rejectUnknownOptions,
  sharedOptions,
  withoutRequestId,
} from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { ControlCaller, MethodParams } from '../../protocol/contract/control.js'
import type { EventOptions } from '../../protocol/contract/insight/events.js'

/** The polling interval with `follow`. An empty response costs the leader one round of Raft heartbeats. */
const followEveryMs = 300

interface Page<Item> {
  readonly items: readonly Item[]
  readonly newest: number
  readonly more?: boolean
  readonly namespace?: NamespaceRef
  readonly stale?: boolean
}

type ReadPage<Item> = (params: MethodParams<'audit.list'>, head: CallHead) => Promise<Page<Item>>

export function historiesOver(caller: ControlCaller, clock: Clock): Pick<Cluster, 'events' | 'audit'> {
  return {
    events: (o) => history('events', (...call) => caller.call('events.list', ...call), { caller, clock }, o),
    audit: (o) => history('audit', (...call) => caller.call('audit.list', ...call), { caller, clock }, o),
  }
}

function history<Item>(
  name: string,
  read: ReadPage<Item>,
  { caller, clock }: { readonly caller: ControlCaller; readonly clock: Clock },
  o: EventOptions = {},
): AsyncIterable<Item> {
  rejectUnknownOptions(name, o, ['since', 'follow', 'signal'], sharedOptions)
  const { since = new Date(0), follow = false } = o
  if (!types.isDate(since) || Number.isNaN(since.getTime()))
    throw invalidOption('since', `${name}: since: expected a valid Date`, undefined)
  if (typeof follow !== 'boolean') throw invalidOption('follow', `${name}: follow: expected true or false`, follow)
  let after = 0
  let namespaceId: string | undefined
  async function* unread(): AsyncGenerator<Item> {
    const { items, newest, more, stale, namespace } = await read(
      { after, sinceMs: since.getTime() },
      headOf(name, withoutRequestId(o)),
    )
    namespaceId ??= namespace?.id
    // A different id means that the namespace was removed, and created again under the same name.
    if (namespace !== undefined && namespace.id !== namespaceId) throw namespaceRemoved(namespace.name)
    if (stale === true && items.length === 0 && !follow) {
      // An empty result has no event that could carry the `stale` flag, so fail instead.
      const { voters, reachable } = (await caller.call('status', {}, headOf(name, withoutRequestId(o)))).quorum
      const message = `${name} refused: the manager has no quorum, and may lack the events of that time. Bring managers back`
      throw new SkeinError('ERR_SKEIN_NO_QUORUM', message, { voters, reachable })
    }
    after = Math.max(after, newest) // a manager without quorum may be behind
    yield* stale === true ? items.map((event) => ({ ...event, stale })) : items
    if (more === true) yield* unread()
  }
  async function* followed(): AsyncGenerator<Item> {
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
