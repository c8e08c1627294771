/**
 * The client side of `cluster.kv`, the replicated key-value store. Ephemeral keys are written under this process's lease, and are
 * deleted when that lease ends.
 */

import { types } from 'node:util'
import { nanoid } from 'nanoid'
import * as v from 'valibot'
import { assert } from '../../base/assert.js'
import { toBytes } from '../../base/bytes.js'
import { type Clock, clockKey } from '../../base/clock.js'
import { copyInput } from '../../base/copy.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { type Logger, silentLogger } from '../../base/logger.js'
import { settlesWithin } from '../../base/pause.js'
import { sumBy } from '../../base/values/sum.js'
import type { ClientDeps } from '../../control/client/calls.js'
import { roundUpMs, transactionBytesMax, transactionItemsMax, valueBytesMax } from '../../model/apps/kv.js'
import { numberedIds } from '../../model/apps/numbered-id.js'
import { rejectBareNumber, rejectUndefinedCondition } from '../../model/option-mistakes.js'
import type { KeyCheck, KeyLifetime, KeyWrite, KV } from '../../protocol/contract/apps/kv.js'
import { ttlMessage, ttlSchema } from '../../protocol/contract/apps/kv.js'
import { type CountingKV, countKey } from '../../protocol/contract/apps/kv-count.js'
import type { CallHead } from '../../protocol/contract/call.js'
import { headOf, invalidOption, rejectUnknownOptions, sharedOptions } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { ControlCaller, MethodParams, UnaryMethod } from '../../protocol/contract/control.js'
import type { Version } from '../../protocol/contract/objects.js'
import { readParams } from '../../protocol/contract/read-params.js'
import type { WithCoordinator } from '../coordination/client.js'
import type { HeldLease } from '../coordination/held-lease.js'
import { EphemeralKeys } from './ephemeral-keys.js'
import { KeyOrder, type WriteKind } from './key-order.js'
import { keyList } from './kv-list.js'
import { jsonOf, parseKvValue, textOf } from './kv-text.js'
import { watchKeys } from './kv-watch.js'
import { withPrintableValue } from './printable.js'

/** Resolves with the lease that ends with this peer or client. */
type ProcessLease = (head: CallHead) => Promise<Pick<HeldLease, 'id' | 'signal' | 'writeKeys'>>
type WireWrite = MethodParams<'kv.transaction'>['writes'][number]

const putOptions = ['ifVersion', 'ttlMs', 'ephemeral']
/** How long a cluster that lacks `kv.count` is not asked again. */
const uncountedMs = 60_000

export function kvClient({ caller, clock, coordinator, logger }: ClientDeps & WithCoordinator): Pick<Cluster, 'kv'> {
  return { kv: kvOver(caller, clock, (head) => coordinator.processLease(head), logger) }
}

export function kvOver(
  caller: ControlCaller,
  clock: Clock,
  processLease: ProcessLease | undefined,
  logger: Pick<Logger, 'warn'> = silentLogger,
): KV & CountingKV & { readonly [clockKey]: Clock } {
  const ephemeralKeys = new EphemeralKeys(logger)
  const nextWriteId = numberedIds(nanoid)
  const order = new KeyOrder(clock)
  const write = async <M extends 'kv.touch' | 'kv.delete' | 'kv.increment' | 'kv.count'>(
    method: M,
    input: MethodParams<M>,
    head: CallHead,
    kind: WriteKind = 'plain',
  ) => {
    const params = readParams(method, input)
    return await order.write([params.key], kind, head, (rest) => caller.call(method, params, rest))
  }
  const call = async <M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead) =>
    await caller.call(method, readParams(method, params), head)
  const transact = async (checks: readonly KeyCheck[], writes: readonly KeyWrite[], head: CallHead): Promise<Version> => {
    const params = readParams('kv.transaction', {
      checks: itemsOf('checks', checks).map(checkOf),
      writes: itemsOf('writes', writes).map(writeOf),
    })
    rejectTooLarge([...params.checks, ...params.writes])
    const keys = [...params.checks, ...params.writes].map(({ key }) => key)
    const areEphemeral = writes.map(isEphemeral)
    return await (areEphemeral.includes(true)
      ? order.write(keys, 'ephemeral', head, (rest) => sendLeased(params, areEphemeral, rest))
      : order.write(keys, 'plain', head, (rest) => caller.call('kv.transaction', params, rest)))
  }
  const sendLeased = async (params: MethodParams<'kv.transaction'>, areEphemeral: readonly boolean[], head: CallHead) => {
    assert(processLease !== undefined, 'peers and clients have a lease for their keys')
    const { key: firstKey } = params.writes[areEphemeral.indexOf(true)] as WireWrite
    const endMs = clock.now() + head.deadlineMs
    const opened = processLease(head)
    if (!(await settlesWithin(opened, clock, head.deadlineMs))) {
      const message = `no leader granted a lease for the ephemeral key within ${head.deadlineMs} ms; nothing was written`
      throw new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'lease', timeoutMs: head.deadlineMs })
    }
    const lease = await opened
    ephemeralKeys.willWrite(firstKey, lease.signal)
    const leased = params.writes.map((each, at) => (areEphemeral[at] ? { ...each, lease: lease.id } : each))
    const rest = { ...head, deadlineMs: Math.max(1, endMs - clock.now()) }
    return await lease.writeKeys(() => caller.call('kv.transaction', { ...params, writes: leased }, rest))
  }
  const put = async (name: string, ...[key, value, o]: Parameters<KV['put']>): Promise<Version> => {
    const head = headOf(name, o, putOptions, nextWriteId)
    rejectBareNumber(name, o, 'ttlMs')
    rejectUndefinedCondition(name, o, 'ifVersion', "for a key that may be missing, write entry?.version ?? 'absent'")
    const { ifVersion, ttlMs, ephemeral = false } = o ?? {}
    const params = readParams('kv.put', { key, value: copyBytes(value), ...conditionOf(o) }, name)
    rejectLargeValue(name, params.key, params.value)
    if (ttlMs === undefined && ephemeral === false)
      return await order.write([params.key], 'plain', head, (rest) => caller.call('kv.put', params, rest))
    checkPutWithLifetime(name, roundUpMs(ttlMs), ephemeral)
    const lasting = { key, value: params.value, ephemeral, ...(ttlMs !== undefined && { ttlMs }) }
    return await transact(ifVersion === undefined ? [] : [{ key, version: ifVersion }], [lasting], head)
  }
  const get = async (name: string, ...[key, o]: Parameters<KV['get']>) => {
    const head = headOf(name, o, ['stale'])
    return (await caller.call('kv.get', readParams('kv.get', { key, stale: o?.stale ?? false }, name), head)) ?? undefined
  }
  let uncountedUntilMs = Number.NEGATIVE_INFINITY
  return {
    [clockKey]: clock,
    async [countKey](count, o) {
      if (clock.now() < uncountedUntilMs) return undefined
      try {
        return await write('kv.count', count, headOf('kv.count', o, [], nextWriteId), 'increment')
      } catch (error) {
        const isBelowLevel = isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.reason === 'upgrade-required'
        if (!isBelowLevel && !isSkeinError(error, 'ERR_SKEIN_UNKNOWN_METHOD')) throw error
        uncountedUntilMs = clock.now() + uncountedMs
        return undefined
      }
    },
    get: (key, o) => get('kv.get', key, o).then((entry) => entry && withPrintableValue(entry)),
    getText: async (key, o) => textOf((await get('kv.getText', key, o))?.value),
    getJson: async (key, o) => parseKvValue(key, textOf((await get('kv.getJson', key, o))?.value)),
    async read(key, o) {
      const reading = await call('kv.read', { key }, headOf('kv.read', o))
      return withPrintableValue({ ...reading, value: reading.value }) // the wire omits an undefined value
    },
    put: (key, value, o) => put('kv.put', key, value, o),
    async putJson(key, value, o) {
      return await put('kv.putJson', key, jsonOf(value), o)
    },
    async touch(key, o) {
      const head = headOf('kv.touch', o, ['ttlMs'], nextWriteId)
      if (o?.ttlMs === undefined)
        throw invalidOption('ttlMs', 'kv.touch: expected a lifetime, as in { ttlMs: 60_000 }', undefined)
      return await write('kv.touch', { key, ttlMs: roundUpMs(o.ttlMs) }, head, 'touch')
    },
    async delete(key, o, ...extra) {
      rejectBareNumber('kv.delete', o, 'ifVersion', extra)
      rejectUndefinedCondition('kv.delete', o, 'ifVersion', "skip the delete if the key was 'absent' when you read it")
      await write('kv.delete', { key, ...conditionOf(o) }, headOf('kv.delete', o, ['ifVersion'], nextWriteId))
    },
    list(prefix, o, ...extra) {
      return keyList(prefix, copyInput(o), async (params, head) => {
        rejectBareNumber('kv.list', o, 'limit', extra)
        return await call('kv.list', params, head)
      })
    },
    watch(prefix, o) {
      rejectBareNumber('kv.watch', o, 'since')
      rejectUnknownOptions('kv.watch', o, ['since', 'signal'], sharedOptions)
      if (typeof prefix !== 'string') throw invalidOption('prefix', "kv.watch: expected a prefix, or '' for all keys", undefined)
      const params = readParams('watch', { kinds: ['kv'], prefix, ...(o?.since !== undefined && { since: o.since }) }, 'kv.watch')
      return watchKeys(caller, clock, params, o?.signal)
    },
    onLost: (listener) => ephemeralKeys.onLost(listener),
    transaction: async (checks, writes, o) => await transact(checks, writes, headOf('kv.transaction', o, [], nextWriteId)),
    async increment(key, by = 1, o = undefined) {
      rejectBareNumber('kv.increment', o, 'ttlMs')
      return await write(
        'kv.increment',
        { key, by, ...(o?.ttlMs !== undefined && { ttlMs: roundUpMs(o.ttlMs) }) },
        headOf('kv.increment', o, ['ttlMs'], nextWriteId),
        'increment',
      )
    },
  }
}

/** A put with a lifetime is sent as a transaction. These checks come first, so that an error names the put's own option. */
function checkPutWithLifetime(name: string, ttlMs: unknown, ephemeral: unknown): void {
  if (!v.is(ttlSchema, ttlMs)) throw invalidOption('ttlMs', `${name}: ttlMs: ${ttlMessage}`, ttlMs)
  if (typeof ephemeral !== 'boolean') throw invalidOption('ephemeral', `${name}: ephemeral: expected true or false`, ephemeral)
}

function rejectLargeValue(name: string, key: string, { length: size }: Uint8Array): void {
  if (size <= valueBytesMax) return
  const message = `${name}: the value of key ${key} has ${size} bytes, at most ${valueBytesMax}; split it, or store it elsewhere`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'value', size, limit: valueBytesMax })
}

function itemsOf<T>(what: 'checks' | 'writes', items: readonly T[]): readonly T[] {
  if (!Array.isArray(items))
    throw invalidOption(what, `kv.transaction: ${what}: expected an array, which may be empty`, undefined)
  if (items.length <= transactionItemsMax) return items
  const message = `kv.transaction: ${items.length} ${what}, at most ${transactionItemsMax}; split it into several transactions`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what, size: items.length, limit: transactionItemsMax })
}

function rejectTooLarge(items: readonly Pick<WireWrite, 'key' | 'value'>[]): void {
  for (const { key, value } of items) if (value !== undefined) rejectLargeValue('kv.transaction', key, value)
  const size = sumBy(items, ({ key, value }) => Buffer.byteLength(key) + (value?.length ?? 0))
  if (size <= transactionBytesMax) return
  const message = `kv.transaction: ${size} bytes of keys and values, at most ${transactionBytesMax}; split it into several transactions`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'transaction', size, limit: transactionBytesMax })
}

function checkOf(check: KeyCheck, at: number): unknown {
  const path = `checks.${at}`
  rejectUnknownOptions(`kv.transaction: ${path}`, check, ['key', 'version', 'value'])
  const { key, version, value }: { key: string; version?: unknown; value?: Uint8Array | string } = { ...check }
  if (version === undefined && value === undefined)
    throw invalidOption(
      path,
      `kv.transaction: ${path}: expected { key, version }, { key, version: 'absent' } or { key, value }`,
      undefined,
    )
  return { key, version, value: value === undefined ? undefined : copyBytes(value) }
}

function writeOf(write: KeyWrite, at: number): WireWrite {
  const path = `writes.${at}`
  const input: { key: string; value?: Uint8Array | string; delete?: boolean } & KeyLifetime = { ...write }
  const { key, value, ttlMs, ephemeral = false } = input
  rejectUnknownOptions(
    `kv.transaction: ${path}`,
    write,
    input.delete === true ? ['key', 'delete'] : ['key', 'value', 'delete', 'ttlMs', 'ephemeral'],
  )
  if (input.delete === true) return { key }
  if (value === undefined)
    throw invalidOption(path, `kv.transaction: ${path}: expected { key, value } or { key, delete: true }`, undefined)
  if (typeof ephemeral !== 'boolean')
    throw invalidOption('ephemeral', `kv.transaction: ${path}.ephemeral: expected true or false`, ephemeral)
  return { key, value: copyBytes(value), ...(ttlMs !== undefined && { ttlMs: roundUpMs(ttlMs) }) }
}

function isEphemeral(write: KeyWrite): boolean {
  return 'ephemeral' in write && write.ephemeral === true
}

function conditionOf<T>(o: { readonly ifVersion?: T | undefined } | undefined): { readonly ifVersion?: T } {
  return o?.ifVersion === undefined ? {} : { ifVersion: o.ifVersion }
}

/** A call may be encoded late, or again for a retry, and the app may have reused its buffer by then. */
function copyBytes(value: Uint8Array | string): Uint8Array {
  return types.isUint8Array(value) ? Buffer.from(value) : toBytes(value)
}
