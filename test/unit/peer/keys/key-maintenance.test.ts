/**
 * Tests how `KeyMaintenance` renews a manager's own certificate despite wrong clocks, unreachable managers or a full disk. While
 * its certificate is invalid, the manager presents a temporary one that it issues itself (a stopgap). In the fixture, `lead`
 * makes it the leader, and `clock.aheadMs` shifts its wall clock.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { seededRandom } from '../../../../lib/base/random.js'
import type { Manager } from '../../../../lib/control/manager/manager.js'
import { TestAuthority } from '../../../../lib/lab/testing/test-authority.js'
import type { LinkPool } from '../../../../lib/overlay/transport/index.js'
import { KeyMaintenance } from '../../../../lib/peer/keys/key-maintenance.js'
import { OwnKeys } from '../../../../lib/peer/keys/own-keys.js'
import type { KeyRequest, RenewResponse } from '../../../../lib/protocol/contract/peers/join.js'
import {
  certificateLifetimes,
  checkTime,
  issueFrom,
  type KeyPair,
  type KeyStore,
  makeKeyPair,
  readCertificate,
} from '../../../../lib/protocol/security/index.js'
import { SetClock } from '../../base/set-clock.js'

const [hourMs, dayMs] = [3_600_000, 86_400_000]
const authority = await TestAuthority.make()
const startMs = Date.now()
const node = 'manager00001'

function issue(publicKey: Uint8Array, nowMs: number, lifetimeMs: number = certificateLifetimes.nodeMs): Uint8Array {
  return issueFrom(
    authority.access,
    authority.world(nowMs),
    { cluster: authority.cluster, role: 'manager', id: node },
    publicKey,
    lifetimeMs,
  )
}

/** One of two managers. @param ageMs age of the initial certificate by the manager's clock */
async function setUp(t: { teardown(action: () => unknown): void }, ageMs: number, store?: Pick<KeyStore, 'seals' | 'write'>) {
  const clock = new SetClock({ wallStartMs: startMs })
  const keys = await makeKeyPair()
  const certificate = issue(keys.publicKey, startMs - ageMs)
  const { trust } = authority
  const own = new OwnKeys(
    { keys, certificate, trust, removed: [], demoted: [], dataKey: authority.dataKey, founding: undefined, meeting: undefined },
    store as KeyStore | undefined,
    clock,
  )
  const state = { leading: false, dials: 0, adopted: 0, issued: 0 }
  const dialled = new Set<string>()
  let changed = Promise.withResolvers<void>()
  const manager = {
    get leading() {
      return state.leading
    },
    // The part of the manager that issues certificates.
    desk: {
      stopgap: (_node: string, publicKey: Uint8Array, untilMs: number) =>
        issue(publicKey, clock.wallMs(), Math.max(certificateLifetimes.stopgapMs, untilMs - clock.wallMs())),
    },
    joining: () => ({
      renew: async (_who: unknown, { publicKey }: KeyRequest): Promise<RenewResponse> => {
        state.issued++
        const response = { trust, role: 'manager', raftId: 1, dataKey: authority.dataKey, was: 'manager', version: 1 } as const
        return { ...response, certificate: issue(publicKey, clock.wallMs()) }
      },
    }),
    waitForChange: async (_ms: number, signal?: AbortSignal) => {
      const over = Promise.withResolvers<void>()
      signal?.addEventListener('abort', () => over.resolve(), { once: true })
      await Promise.race([changed.promise, over.promise])
    },
  } as unknown as Manager
  const pool = {
    observe: () => () => undefined,
    link: () => undefined,
    // A demoted manager, and a manager that was found through it.
    links: [
      { identity: { role: 'worker' }, dialledAt: 'there:1' },
      { identity: { role: 'manager' }, dialledAt: 'found:1' },
    ],
    // Every dial times out.
    dial: async (address: string, { deadlineMs, signal }: { deadlineMs: number; signal: AbortSignal }) => {
      state.dials++
      dialled.add(address)
      const over = Promise.withResolvers<void>()
      const cancel = clock.after(deadlineMs, () => over.resolve())
      signal.addEventListener('abort', () => over.resolve(), { once: true })
      await over.promise
      cancel()
      if (signal.aborted) throw new SkeinError('ERR_SKEIN_ABORTED', 'dial: aborted', { what: 'dial' })
      throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'nobody answers', { address })
    },
  } as unknown as LinkPool
  const none = (): void => undefined
  const stopping = new AbortController()
  const work = new KeyMaintenance({
    own,
    pool,
    dir: undefined,
    clock,
    random: seededRandom(1),
    logger: { debug: none, info: none, warn: none, error: none },
    signal: stopping.signal,
    self: () => ({ node, address: 'here:1', role: 'manager' }),
    manager: () => manager,
    managers: () => [
      { node, address: 'here:1' },
      { node: 'manager00002', address: 'there:1' },
    ],
    managerLink: async () => {
      throw new Error('not asked for')
    },
    removed: none,
    renewed: async (next: KeyPair, response: RenewResponse) => {
      state.adopted++
      await own.certified(next, response)
    },
  })
  t.teardown(async () => {
    stopping.abort()
    await work.stop()
  })
  // Start the renewal loop.
  work.keepCertificate()
  /** Whether other peers would accept the presented certificate. */
  const isAcceptedAt = (byMs: number): boolean => {
    try {
      checkTime(readCertificate(own.credentials.state.own?.certificate ?? new Uint8Array()), byMs)
      return true
    } catch {
      return false // throws only for a refused certificate
    }
  }
  const until = async (holds: () => boolean): Promise<void> => {
    while (!holds()) await new Promise((resolve) => setImmediate(resolve))
  }
  /** Keys are generated on another thread, and no timer is set meanwhile. */
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms)
    await new Promise((resolve) => setImmediate(resolve))
    await until(() => clock.pending > 0)
  }
  const lead = (): void => {
    state.leading = true
    changed.resolve()
    changed = Promise.withResolvers<void>()
  }
  return { clock, own, certificate, state, dialled, isTaken: isAcceptedAt, until, pass, lead }
}

t.test('a manager whose certificate is not yet valid presents a self-issued one and requests a renewal', async (t) => {
  const { clock, state, isTaken, until, lead } = await setUp(t, -30 * dayMs)
  t.notOk(isTaken(startMs))
  clock.advance(1)
  await until(() => state.dials === 1)
  t.ok(isTaken(clock.wallMs()))
  lead()
  await until(() => state.adopted === 1)
  t.ok(isTaken(clock.wallMs() + 89 * dayMs), 'valid for a full lifetime')
})

t.test(
  'a manager whose clock is behind stays accepted, and returns to its stored certificate once the clock is corrected',
  async (t) => {
    const { clock, own, certificate, state, isTaken, until, pass } = await setUp(t, dayMs)
    clock.aheadMs = -10 * dayMs
    clock.advance(hourMs)
    await until(() => state.dials === 1)
    const presented = (): Uint8Array | undefined => own.credentials.state.own?.certificate
    t.notSame(presented(), certificate, 'it cannot know which clock is wrong')
    t.ok(isTaken(startMs) && isTaken(clock.wallMs()) && isTaken(startMs + 80 * dayMs))
    t.equal(own.certificate, certificate, 'the temporary certificate is not saved')
    clock.aheadMs = 0
    // The other manager does not answer, so the request times out.
    for (let passed = 0; passed < 120_000 && presented() !== certificate; passed += 1_000) await pass(1_000)
    t.same(presented(), certificate)
  },
)

t.test('renewal also asks newly found managers, since all known ones may be demoted', async (t) => {
  const { clock, dialled, until } = await setUp(t, 100 * dayMs)
  for (const address of ['there:1', 'found:1']) {
    await until(() => {
      clock.advance(100)
      return dialled.has(address)
    })
  }
})

t.test('a manager that is elected during a renewal issues its own certificate at once', async (t) => {
  const { clock, state, until, lead } = await setUp(t, 100 * dayMs)
  clock.advance(1)
  await until(() => state.dials === 1)
  t.equal(state.adopted, 0)
  const atMs = clock.now()
  lead()
  await until(() => state.adopted === 1)
  t.equal(clock.now(), atMs, 'no time has passed')
})

t.test('while the disk is full, the new certificate is not presented and no further one is requested', async (t) => {
  const disk = { isFull: true, written: 0 }
  const write = async (): Promise<void> => {
    if (disk.isFull) throw new SkeinError('ERR_SKEIN_DIR_UNUSABLE', 'no space left', { dir: 'here' })
    disk.written++
  }
  const { clock, own, certificate, state, until, pass, lead } = await setUp(t, 80 * dayMs, { seals: false, write })
  const presented = (): Uint8Array | undefined => own.credentials.state.own?.certificate
  lead()
  clock.advance(1)
  // A renewed certificate is held back, and not presented, until it has been saved.
  await until(() => own.isHeldBack)
  for (let minute = 0; minute < 10; minute++) await pass(60_000)
  t.equal(presented(), certificate, 'it still presents the previous certificate, which is on disk')
  t.equal(state.issued, 1)
  disk.isFull = false
  for (let minute = 0; minute < 60 && own.isHeldBack; minute++) await pass(60_000)
  t.notOk(own.isHeldBack)
  t.equal(presented(), own.certificate)
  t.ok(disk.written > 0)
})
