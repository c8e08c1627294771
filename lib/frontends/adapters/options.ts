/** Validates the arguments that the socket.io, session and rate-limit adapters share. */

import { warnProcess } from '../../base/user-code.js'
import { deadlineMsMax } from '../../protocol/contract/call.js'
import { invalidOption, rejectUnknownOptions } from '../../protocol/contract/call-options.js'

/** Leaves room in a key's 512 bytes for the longest text of `keyOf`, and in a topic's 256 characters for an id. */
const prefixBytesMax = 200

export interface CommonAdapterOptions {
  readonly prefix?: string | undefined
  readonly deadlineMs?: number | undefined
}

/**
 * @param uses The member of the client that the adapter calls.
 * @param more The adapter's own options, besides `prefix` and `deadlineMs`.
 */
export function checkArguments(
  call: string,
  cluster: unknown,
  uses: string,
  o: CommonAdapterOptions,
  more: readonly string[],
): void {
  if (typeof cluster !== 'object' || cluster === null || !(uses in cluster))
    throw invalidOption('cluster', `${call}: expected a peer or a client as the first argument; await it first`, undefined)
  rejectUnknownOptions(call, o, ['prefix', 'deadlineMs', ...more])
  const { prefix } = o
  if (prefix !== undefined && !isPrefix(prefix))
    throw invalidOption('prefix', `${call}: prefix: expected text of 1 to ${prefixBytesMax} bytes`, prefix)
  checkIntegerOption(call, 'deadlineMs', o.deadlineMs, deadlineMsMax)
}

export function checkIntegerOption(call: string, option: string, value: number | undefined, max: number): void {
  if (value === undefined || (Number.isInteger(value) && value >= 1 && value <= max)) return
  throw invalidOption(option, `${call}: ${option}: expected a whole number from 1 to ${max}`, value)
}

function isPrefix(prefix: unknown): boolean {
  return typeof prefix === 'string' && prefix !== '' && prefix.isWellFormed() && Buffer.byteLength(prefix) <= prefixBytesMax
}

/** Emits a process warning, because an adapter has no logger, and the framework that calls it may swallow exceptions. */
export function emitAdapterWarning(call: string, message: string): void {
  warnProcess(`${call}: ${message}`)
}
