/**
 * The client's `namespaces.contents` and `namespaces.remove`. A purge removes a namespace with everything in it. It runs in the
 * background, and the client polls until the namespace is gone.
 */

import { isOneOf, isSkeinError, SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { contentLine } from '../../model/tenants/namespace.js'
import type { Call } from '../../protocol/contract/call.js'
import { signalOf } from '../../protocol/contract/call-options.js'
import type { Namespaces, PurgeOptions } from '../../protocol/contract/namespaces.js'
import type { ClientCalls } from './calls.js'
import { rejectNonBooleans } from './workflow.js'

const waitMs = 300_000
const pollMs = 200

export function removalsOver(calls: ClientCalls): Pick<Namespaces, 'contents' | 'remove'> {
  const { call, clock } = calls
  const remove = async (name: string, o?: Partial<PurgeOptions>) => {
    const { purge, wait = true, deadlineMs = waitMs } = o ?? {}
    const beganMs = clock.now()
    const more = { own: ['purge', 'wait'], name: 'namespaces.remove' }
    rejectNonBooleans(more.name, { purge, wait })
    if (!purge) return await call('namespaces.remove', { name }, o, more).then(() => (purge === undefined ? undefined : []))
    const contents = await call('namespaces.purge', { name }, o, more)
    while (wait && (await isPurging(calls, name, signalOf(o)))) {
      if (clock.now() - beganMs >= deadlineMs) throw await unfinished(calls, name, deadlineMs)
      await pause(clock, pollMs, o?.signal)
    }
    return contents
  }
  return {
    contents: (name, o) => call('namespaces.contents', { name }, o),
    remove: remove as Namespaces['remove'],
  }
}

/** A purge continues after a leader election, so a stale response or a lost quorum counts as still purging. */
async function isPurging({ call }: ClientCalls, name: string, o: Call): Promise<boolean> {
  try {
    const { isPurging, stale } = await call('namespaces.get', { name }, o)
    return isPurging === true || stale === true
  } catch (error) {
    if (!isOneOf(error, ['ERR_SKEIN_NOT_FOUND', 'ERR_SKEIN_NO_QUORUM'])) throw error
    return isSkeinError(error, 'ERR_SKEIN_NO_QUORUM')
  }
}

async function unfinished({ call }: ClientCalls, name: string, timeoutMs: number): Promise<SkeinError> {
  // The list only explains the timeout.
  const left = await call('namespaces.contents', { name }, { deadlineMs: 2_000 }).catch(() => [])
  const list = left.length === 0 ? '' : ` (${left.map((each) => contentLine(each, 5)).join('; ')})`
  const message = `namespace ${name} is not gone yet${list}; the purge continues in the background; if a node is down, bring it back or remove it with skein node rm --force`
  return new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'purge', timeoutMs })
}
