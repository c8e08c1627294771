/** `skein kv`: reads, writes and watches the cluster's replicated key-value store. */

import { isUtf8 } from 'node:buffer'
import { type Command, InvalidArgumentError } from 'commander'
import { SkeinError } from '../../../base/errors.js'
import { addSharedOptions, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { timeout } from '../flags.js'
import { addExamples } from '../help/examples.js'
import { printLongList } from '../print/long-list.js'
import { bytesAsJson } from '../print/output.js'
import { type Column, printable } from '../print/print.js'
import { printStream } from '../print/print-stream.js'
import type { CliSession } from '../session.js'
import { removeEach } from './remove-each.js'

export function addKvCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein kv put flags/checkout on',
    'skein kv get flags/checkout',
    'skein kv ls flags/',
    'skein kv watch flags/',
    'skein kv incr visits --by 2',
    'skein kv rm flags/checkout',
  ])
  const kv = program.command('kv').description('manage the replicated key-value store')
  const add = (usage: string, description: string): Command => addSharedOptions(kv.command(usage).description(description))
  add('get <key>', 'print the raw value of a key')
    .option('--stale', 'allow a stale read from a manager that has no quorum')
    .action(withSession(get))
  add('put <key> <value>', 'set the value of a key; use - to read it from stdin')
    .option(
      '--if-version <version>',
      'only write if the key is at this version; 0 or absent requires that it does not exist',
      versionOrAbsent,
    )
    .option('--ttl <duration>', 'expire the key after this time, such as 30s', timeout)
    .action(withSession(put))
  add('incr <key>', 'increment a counter and print its new value')
    .option('--by <n>', 'amount to add; may be negative (default 1)', integer)
    .option('--ttl <duration>', 'if the key is new, expire it after this time, such as 1m', timeout)
    .action(withSession(increment))
  add('watch [prefix]', 'watch keys for changes until interrupted')
    .option('--since <version>', 'start after this version (default: now)', position)
    .action(withSession(watch))
  add('ls [prefix]', 'list keys').action(withSession(list))
  add('rm <key...>', 'remove keys').action(withSession(remove))
}

interface Entry {
  readonly key: string
  readonly value: Uint8Array
  readonly version: number
}

/** At least this much of a value is decoded. */
const shownBytesMin = 4 * 1024

/** @param width Terminal width. Only the part of a value that could be shown is decoded. */
function columnsFor(width: number | undefined): readonly Column<Entry>[] {
  const bytesMax = width === undefined ? undefined : Math.max(shownBytesMin, 16 * width)
  return [
    { head: 'KEY', text: ({ key }) => key },
    { head: 'VERSION', text: ({ version }) => String(version) },
    { head: 'BYTES', text: ({ value }) => String(value.length) },
    { head: 'VALUE', text: ({ value }) => valueText(value, bytesMax) },
  ]
}

function valueText(value: Uint8Array, bytesMax: number | undefined): string {
  if (value.includes(0) || !isUtf8(value)) return '(binary)'
  if (bytesMax === undefined || value.length <= bytesMax) return new TextDecoder().decode(value)
  return `${new TextDecoder().decode(value.subarray(0, bytesMax), { stream: true })}…`
}

function versionOrAbsent(text: string): number | 'absent' {
  if (text === 'absent') return text
  const version = /^\d+$/.test(text) ? integer(text) : undefined
  if (version === undefined) throw new InvalidArgumentError('Expected a version number or absent.')
  return version === 0 ? 'absent' : version
}

function integer(text: string): number {
  if (/^-?\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text)
  throw new InvalidArgumentError('Expected a whole number.')
}

function position(text: string): number {
  if (/^\d{1,15}(?:\.\d+)?$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Expected a version, as kv put or kv watch prints it.')
}

function ttlOf({ ttl }: { readonly ttl?: number }): { readonly ttlMs?: number } {
  return ttl === undefined ? {} : { ttlMs: Math.ceil(ttl) }
}

async function get(session: CliSession, key: string, options: { readonly stale?: boolean }): Promise<ExitCode> {
  const { kv } = await session.cluster()
  const found = await kv.get(key, { ...session.call, ...(options.stale === undefined ? {} : { stale: options.stale }) })
  if (found === undefined) throw noSuchKey(key)
  if (session.output.options.format === 'table') session.output.bytes(found.value)
  else session.output.value({ key, ...found }, key, key)
  return exitCodes.done
}

async function put(
  session: CliSession,
  key: string,
  value: string,
  options: { readonly ifVersion?: number | 'absent'; readonly ttl?: number },
): Promise<ExitCode> {
  const content = value === '-' ? await session.deps.readStdin() : value
  const { kv } = await session.cluster()
  const condition = options.ifVersion === undefined ? {} : { ifVersion: options.ifVersion }
  const version = await kv.put(key, content, { ...session.call, ...condition, ...ttlOf(options) })
  session.output.value({ key, version }, `${key} is at version ${version}`, String(version))
  return exitCodes.done
}

async function increment(
  session: CliSession,
  key: string,
  options: { readonly by?: number; readonly ttl?: number },
): Promise<ExitCode> {
  const { kv } = await session.cluster()
  const value = await kv.increment(key, options.by, { ...session.call, ...ttlOf(options) })
  session.output.value({ key, value }, String(value), String(value))
  return exitCodes.done
}

async function watch(session: CliSession, prefix: string | undefined, { since }: { readonly since?: number }): Promise<ExitCode> {
  const { kv } = await session.cluster()
  const { output, signal } = session
  return await printStream(session, kv.watch(prefix ?? '', { signal, ...(since !== undefined && { since }) }), (change) => {
    if ('key' in change) {
      const value = change.type === 'set' ? ` ${valueText(change.value, undefined)}` : ''
      output.value(change, printable(`${change.version} ${change.type} ${change.key}${value}`), printable(change.key))
    } else if (output.options.format !== 'table') output.line(change, '')
    else if (change.type === 'resync') output.print('(changes were missed; skein kv ls shows the present keys)')
    else if (change.type === 'stale') output.print('(no contact with a leader; still waiting)')
  })
}

async function list(session: CliSession, prefix = ''): Promise<ExitCode> {
  const { kv } = await session.cluster()
  await printLongList(session, kv.list(prefix, session.call), {
    columns: columnsFor(session.output.tableWidth),
    idOf: ({ key }) => key,
    jsonOf: ({ key, value, version }) => ({ key, value: bytesAsJson(value), version }),
  })
  return exitCodes.done
}

async function remove(session: CliSession, keys: readonly string[]): Promise<ExitCode> {
  const { kv } = await session.cluster()
  return removeEach(session, keys, async (key) => {
    // The API accepts deleting a missing key, but a user who mistyped the key needs an error.
    if ((await kv.get(key, session.call)) === undefined) throw noSuchKey(key)
    await kv.delete(key, session.call)
  })
}

function noSuchKey(key: string): SkeinError<'ERR_SKEIN_NOT_FOUND'> {
  return new SkeinError('ERR_SKEIN_NOT_FOUND', `no key "${key}"; skein kv ls lists all keys`, { kind: 'kv', ref: key })
}
