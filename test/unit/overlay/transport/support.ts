/**
 * Fixtures for the transport tests. A `LinkPool` holds a peer's links, its authenticated connections to other peers. The pool's
 * host supplies the node id, the credentials and the RPC handlers.
 */
import type { SkeinError } from '../../../../lib/base/errors.js'
import { makeId } from '../../../../lib/base/ids.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { systemClock } from '../../../../lib/base/system.js'
import { TestAuthority } from '../../../../lib/lab/testing/test-authority.js'
import {
  type Identity,
  type LinkEvent,
  type LinkHost,
  type LinkOptions,
  LinkPool,
  MemoryNetwork,
  type RpcHandler,
  type Transport,
  WsTransport,
} from '../../../../lib/overlay/transport/index.js'
import { authorize } from '../../../../lib/protocol/contract/authorize.js'
import type { CertifiedRole, Credentials } from '../../../../lib/protocol/security/index.js'

export const random = seededRandom(42)
export const cluster = makeId(random)
export const authority = await TestAuthority.make(cluster)
/** The certificate authority of an unrelated cluster. */
export const stranger = await TestAuthority.make('otherother00')

export interface TestHost extends LinkHost {
  readonly handlers: Map<string, RpcHandler>
  /** The Raft frames received so far. */
  readonly frames: { readonly from: string; readonly frame: Uint8Array }[]
  onFrame?: () => void
}

export interface TestHostOptions {
  readonly node?: string
  /** Defaults to `manager`. A newcomer is a joining peer that has no certificate yet. */
  readonly role?: CertifiedRole | 'newcomer'
  /** Defaults to a certificate that `authority` issues for the node and role. */
  readonly credentials?: Credentials
  readonly handlers?: Readonly<Record<string, RpcHandler>>
  readonly admit?: (identity: Identity) => SkeinError | undefined
}

export function makeHost(overrides: TestHostOptions = {}): TestHost {
  const { role = 'manager', handlers = {}, admit = () => undefined } = overrides
  const { node = role === 'manager' || role === 'worker' ? makeId(random) : '' } = overrides
  const certified = (): Credentials =>
    role === 'newcomer' ? authority.newcomer() : authority.credentials(role, node === '' ? makeId(random) : node)
  const host: TestHost = {
    node,
    credentials: overrides.credentials ?? certified(),
    admit,
    // The authorisation table does not list the methods of these tests.
    authorize: (as, method) => (/^(control|session|raft)\./.test(method) && as !== 'newcomer' ? 'any' : authorize(as, method)),
    handlers: new Map(Object.entries(handlers)),
    frames: [],
    onRaftFrame(from, frame) {
      host.frames.push({ from, frame })
      host.onFrame?.()
    },
  }
  return host
}

/** One network for a test: hosts by name, each with its transport and an address to listen on. */
export interface Network {
  readonly name: string
  transport(host: string): Transport
  listen(host: string): string
}

export function networks(): readonly Network[] {
  const switchboard = new MemoryNetwork(systemClock)
  const ws = new WsTransport({ clock: systemClock })
  return [
    { name: 'ws', transport: () => ws, listen: () => '127.0.0.1:0' },
    { name: 'memory', transport: (host) => switchboard.host(host), listen: (host) => `${host}:0` },
  ]
}

export type TestPoolOptions = Partial<LinkOptions> & { readonly listen?: string }

/** Pools that are stopped at the end of the test. */
export class Pools {
  readonly #network: Network
  readonly #made: LinkPool[] = []

  constructor(t: { teardown(action: () => Promise<void>): void }, network: Network) {
    this.#network = network
    t.teardown(() => this.stop())
  }

  async listen(name: string, host: LinkHost, overrides: TestPoolOptions = {}): Promise<LinkPool> {
    const pool = await LinkPool.listen(host, { ...this.#options(name), listen: this.#network.listen(name), ...overrides })
    this.#made.push(pool)
    return pool
  }

  client(name: string, host: LinkHost, overrides: TestPoolOptions = {}): LinkPool {
    const pool = LinkPool.client(host, { ...this.#options(name), ...overrides })
    this.#made.push(pool)
    return pool
  }

  async stop(): Promise<void> {
    await Promise.all(this.#made.map((pool) => pool.stop()))
  }

  #options(name: string): LinkOptions {
    return { clock: systemClock, random, transport: this.#network.transport(name) }
  }
}

/** Resolves with the pool's next event of this type for which `matches` returns true. Starts listening at once. */
export function eventOf<Type extends LinkEvent['type']>(
  pool: LinkPool,
  type: Type,
  matches: (event: Extract<LinkEvent, { type: Type }>) => boolean = () => true,
): Promise<Extract<LinkEvent, { type: Type }>> {
  return new Promise((resolve) => {
    const stop = pool.observe((event) => {
      if (event.type !== type || !matches(event as Extract<LinkEvent, { type: Type }>)) return
      stop()
      resolve(event as Extract<LinkEvent, { type: Type }>)
    })
  })
}

/** Resolves with the error that `work` rejects with. If `work` succeeds, resolves with an error that reports this. */
export async function failure(work: Promise<unknown>): Promise<unknown> {
  return work.then(
    (value) => new Error(`expected a rejection, got ${String(value)}`),
    (error: unknown) => error,
  )
}

/** Resolves when the condition holds, checking on every turn of the event loop. */
export async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve))
}
