/**
 * Generates valid parameters for any RPC method from its schema, so that tests which call every method cover new ones
 * automatically.
 */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import * as v from 'valibot'
import { type AnyMethod, traitsOf } from '../../lib/protocol/contract/control.js'
import { readParams } from '../../lib/protocol/contract/read-params.js'

interface Schema extends v.GenericSchema {
  readonly entries?: Readonly<Record<string, Schema>>
  readonly wrapped?: Schema
  readonly item?: Schema
  readonly items?: readonly Schema[]
  readonly options?: readonly unknown[]
  readonly literal?: unknown
}

const specOf = (name: string) => ({ name, task: { driver: 'inline', command: ['serve'] } })

/** A stub registry that closes every connection. The leader contacts it to verify credentials. */
const registry = createServer((socket) => socket.destroy())
  .listen(0, '127.0.0.1')
  .unref()
await once(registry, 'listening')

/** Overrides for methods whose schema is not enough to generate usable parameters. */
const overrides: { readonly [M in AnyMethod]?: (ref: string) => object } = {
  logs: (service) => ({ service }),
  'routes.confirm': (service) => ({ services: [service], withinMs: 0 }),
  'routes.why': (ref) => ({ url: `http://${ref}.test/`, addresses: [] }),
  'tasks.list': (service) => ({ service }),
  'tasks.exec': () => ({ request: { type: 'stats' } }),
  'kv.writes': (ref) => ({ writes: [[ref, 'kv.put', { key: ref, value: Buffer.from(ref) }]] }),
  'claims.writes': (ref) => ({ writes: [[ref, 'claims.drop', { ticket: ref }]] }),
  'claims.ask': () => ({ kind: 'lock' }),
  'registries.login': () => ({ registry: `127.0.0.1:${(registry.address() as AddressInfo).port}` }),
  'webhook.set': () => ({ url: `http://127.0.0.1:${(registry.address() as AddressInfo).port}/` }),
  /** A job is sent as a tuple: its id, its encoded data, and then its options. */
  'queues.add': (ref) => ({ entries: [{ requestId: ref, jobs: [[ref, Buffer.from([1]), 0, 0, '', [1, 0, 0, 0]]] }] }),
  'caches.configure': () => ({ cacheBytes: 64 * 1024 ** 2 }),
  'queues.schedule': (ref) => ({
    job: [ref, Buffer.from([1]), 0, 0, '', [1, 0, 0, 0]],
    timing: { cron: '@yearly', timezone: 'UTC' },
  }),
  'topics.poll': () => ({ wait: false }),
}

/**
 * Every string in the parameters is `ref`, where the schema allows that.
 * @throws if the method needs an entry in `overrides`
 */
export function sampleOf(method: AnyMethod, ref: string): unknown {
  return readParams(method, { ...(exampleOf(traitsOf(method).params, ref, '') as object), ...overrides[method]?.(ref) })
}

/** Builds a minimal value for a valibot schema. Optional fields are omitted, and a scalar is the first candidate that validates. */
function exampleOf(schema: Schema, ref: string, field: string): unknown {
  const { type, entries, item, items, options, literal } = schema
  if (type.includes('optional') || type === 'nullish') return undefined
  if (field === 'spec' || (field === 'specs' && item === undefined)) return specOf(ref)
  if (entries !== undefined) {
    const values = Object.entries(entries).map(([name, inner]) => [name, exampleOf(inner, ref, name)])
    return Object.fromEntries(values.filter(([, value]) => value !== undefined))
  }
  if (item !== undefined) return [exampleOf(item, ref, field)]
  if (items !== undefined) return items.map((inner) => exampleOf(inner, ref, field))
  if (options !== undefined) return typeof options[0] === 'object' ? exampleOf(options[0] as Schema, ref, field) : options[0]
  const hash = createHash('sha256').update(ref).digest()
  const texts = [
    ref,
    ref.replaceAll('.', '-'),
    hash.toString('hex'),
    `sha256:${hash.toString('hex')}`,
    hash.toString('hex', 0, 6),
    hash.toString('base64'),
  ]
  const candidates = [literal, ...texts, 1, 5_000, false, Buffer.from(ref), hash, hash.subarray(16), {}, []]
  return candidates.find((each) => each !== undefined && v.is(schema, each))
}
