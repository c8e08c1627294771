/**
 * The handle that `replicate` returns for one replicated state machine. `propose` and `query` go to the leader. `read` uses this
 * peer's own replica (its "copy"), which only a manager has.
 */

import { types } from 'node:util'
import type { Clock } from '../../base/clock.js'
import { abortedError, SkeinError } from '../../base/errors.js'
import { notBytes } from '../../base/machines/checks.js'
import { machineKey, messageBytesMax } from '../../model/apps/machine.js'
import { defaultNamespace } from '../../model/tenants/namespace.js'
import type { Codec, MachineResponse, ReadOptions, Replicated } from '../../protocol/contract/apps/machines.js'
import { countdown, headOf, invalidOption } from '../../protocol/contract/call-options.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import { versionOf } from './codec-version.js'
import { machineFailed, thrownMessage } from './failure.js'
import type { OwnMachines } from './own-machines.js'
import { copyPlain, decodePlain, encodePlain, plainDataHint } from './plain-data.js'
import type { MachineResult } from './results.js'
import type { WaitLimits } from './waiters.js'

export interface MachineHandleDeps {
  readonly caller: ControlCaller
  readonly clock: Clock
  /** Undefined for a client. */
  readonly own?: OwnMachines | undefined
  /** True for a peer that runs in a thread. */
  readonly rejectsMachines?: boolean | undefined
  /** The namespace that `caller` acts in, which selects this peer's copy. Default: `default`. */
  readonly namespace?: string | undefined
}

const consistencies: readonly unknown[] = ['linearizable', 'lease', 'stale']
/** How long a proposer that has the leader's response waits for its own copy. A copy that is restoring may take much longer. */
const ownCopyMs = 1_000

export function handleOf(deps: MachineHandleDeps, name: string, codec: Codec<unknown>): Replicated<unknown, unknown> {
  const { caller, clock } = deps
  return {
    async propose(command, o) {
      const head = headOf('propose', o)
      const left = countdown(clock, head)
      const version = versionOf(codec)
      const params = { name, command: encodedCommand(name, codec, command), ...(version !== undefined && { version }) }
      // The answer is a `value`, an exception (`threw`), a result that cannot be serialised (`local`), or `missing` if the
      // serving replica has no result. `words` is the error message. Only a local result has `own`, the app's original value or
      // exception.
      const { index, answer } = await caller.call('machines.propose', params, head)
      const own = await ownResult(deps, name, index, left())
      // The copies disagree only if the managers run different code. Every proposer then gets the leader's response.
      const result = answer.type === 'missing' || answer.type === own?.type ? own : undefined
      if (result?.type === 'value') return (copyPlain(result.value) as { readonly value: unknown }).value
      if (result?.type === 'local' && 'own' in result) return result.own
      if (result?.type === 'threw') throw machineFailed(name, 'apply', result.words, { cause: result.own, code: result.code })
      if (answer.type !== 'missing') return unwrapResponse(name, 'apply', answer)
      const { requestId } = head
      const message = `machine ${name}: ${answer.words}. A retry with requestId ${requestId} does not apply it again`
      throw new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', message, { requestId })
    },
    async query(message, o) {
      const head = headOf('query', o)
      const response = await caller.call('machines.query', { name, message: encodedQuery(name, message) }, head)
      if (response.type !== 'missing') return unwrapResponse(name, 'query', response)
      throw new SkeinError('ERR_SKEIN_TIMEOUT', response.words, { what: 'machine', timeoutMs: head.deadlineMs })
    },
    read: (look, o) => read(deps, name, look, o),
  }
}

export function keyOf({ namespace = defaultNamespace }: MachineHandleDeps, name: string): string {
  return machineKey(namespace, name)
}

export function rejectIfStopped({ caller }: MachineHandleDeps, name: string): void {
  if (caller.stopping?.aborted)
    throw new SkeinError('ERR_SKEIN_STOPPED', `machine ${name}: this peer has stopped`, { what: 'peer' })
}

async function read<T>(deps: MachineHandleDeps, name: string, look: () => T, o: ReadOptions | undefined): Promise<T> {
  const head = headOf('read', o, ['consistency'])
  const consistency = o?.consistency ?? 'linearizable'
  if (!consistencies.includes(consistency))
    throw invalidOption('consistency', `read: consistency: expected one of ${consistencies.join(', ')}`, consistency)
  if (typeof look !== 'function')
    throw invalidOption('look', 'read: expected a function; to send a message, use query', undefined)
  if (head.signal?.aborted) throw abortedError('read', 'read was aborted by its caller')
  rejectIfStopped(deps, name)
  const left = countdown(deps.clock, head)
  const replica = await deps.own?.replica(head)
  // This manager's tables may lack a namespace that was just created.
  if (deps.namespace !== undefined && consistency !== 'stale' && deps.own?.get(keyOf(deps, name)) === undefined)
    await replica?.confirm(left())
  const copy = deps.own?.get(keyOf(deps, name))
  if (copy === undefined || replica === undefined) {
    const reason = replica === undefined ? 'this process is not a manager' : 'this manager has only the codec'
    const message = `machine ${name}: read needs a manager's own replica, and ${reason}; use query(message), which the machine's query method answers`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'machine', reason: 'unsupported' })
  }
  // `at(index, look)` calls `look` once the replica has applied that log index. `confirm` waits until this manager has every
  // committed write.
  if (consistency === 'stale') return await copy.at(0, look, left())
  await replica.confirm(left())
  return await copy.at(copy.lastIndex, look, left())
}

/**
 * On a manager, waits until the local replica has applied the command, so that the next read sees it. That replica also has
 * results that cannot be serialised.
 */
async function ownResult(
  deps: MachineHandleDeps,
  name: string,
  index: number,
  wait: WaitLimits,
): Promise<MachineResult | undefined> {
  const { own } = deps
  const copy = own?.running(keyOf(deps, name))
  if (copy === undefined) return undefined
  const deadlineMs = Math.min(wait.deadlineMs, ownCopyMs)
  if (copy.lastIndex < index) own?.hurry({ deadlineMs })
  try {
    return await copy.at(index, () => copy.resultAt(index), { ...wait, deadlineMs })
  } catch {
    return undefined // the command is committed, so the leader's answer stands
  }
}

function encodedCommand(name: string, codec: Codec<unknown>, command: unknown): Uint8Array {
  let data: unknown
  try {
    data = codec.encode(command)
  } catch (cause) {
    throw machineFailed(name, 'encode', `codec.encode threw: ${thrownMessage(cause)}; nothing was written`, { cause })
  }
  if (!types.isUint8Array(data)) throw machineFailed(name, 'encode', notBytes(data))
  // The call may be sent again later, and the app may reuse its buffer.
  if (data.length <= messageBytesMax) return new Uint8Array(data)
  const message = `machine ${name}: the command has ${data.length} bytes, at most ${messageBytesMax}; split it into several`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'command', size: data.length, limit: messageBytesMax })
}

function encodedQuery(name: string, message: unknown): Uint8Array {
  const copied = copyPlain(message)
  if (copied.ok) return encodePlain(copied.value)
  const text = `machine ${name}: the query cannot be serialized because it ${copied.reason}`
  const size = copied.sizeBytes
  if (size > messageBytesMax) throw new SkeinError('ERR_SKEIN_TOO_LARGE', text, { what: 'query', size, limit: messageBytesMax })
  throw invalidOption('message', `${text}; ${plainDataHint}`, undefined)
}

function unwrapResponse(
  name: string,
  method: 'apply' | 'query',
  response: Exclude<MachineResponse, { type: 'missing' }>,
): unknown {
  if (response.type === 'value') return decodePlain(response.data)
  throw response.type === 'threw'
    ? machineFailed(name, method, response.words, { code: response.code })
    : machineFailed(name, 'result', response.words)
}
