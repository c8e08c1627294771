/**
 * Tests how `CertificateRenewer` renews a node's certificate when its own wall clock or the leader's is wrong. A certificate
 * lasts 90 days, and is due for renewal after at most 9. `clock.aheadMs` shifts the node's clock, and `state.leaderAheadMs` the
 * leader's.
 */
import t from 'tap'
import { TestAuthority } from '../../../../lib/lab/testing/test-authority.js'
import { CertificateRenewer } from '../../../../lib/peer/keys/certificate-renewal.js'
import type { RenewResponse } from '../../../../lib/protocol/contract/peers/join.js'
import { certificateLifetimes, issueFrom, type KeyPair } from '../../../../lib/protocol/security/index.js'
import { SetClock } from '../../../unit/base/set-clock.js'

const [hourMs, dayMs] = [3_600_000, 86_400_000]
const authority = await TestAuthority.make()
const startMs = Date.now()

/** A renewer and a leader with separate clocks. @param ageMs age of the initial certificate by the renewer's clock */
function setUp(t: { teardown(action: () => unknown): void }, ageMs: number) {
  const clock = new SetClock({ wallStartMs: startMs })
  const warnings: string[] = []
  const adopted: RenewResponse[] = []
  const state = { leaderAheadMs: 0, requests: 0 }
  const credentials = authority.credentials('worker', 'member000001', { issuedMs: startMs - ageMs, wallMs: () => clock.wallMs() })
  const none = (): void => undefined
  const renewer = new CertificateRenewer({
    clock,
    random: () => 0,
    logger: { debug: none, info: none, error: none, warn: (about) => warnings.push(String((about as { error: string }).error)) },
    credentials,
    bridge: () => false,
    renew: async ({ publicKey }) => {
      state.requests++
      const leaderMs = startMs + clock.now() + state.leaderAheadMs
      const subject = { cluster: authority.cluster, role: 'worker', id: 'member000001' } as const
      const certificate = issueFrom(authority.access, authority.world(leaderMs), subject, publicKey, certificateLifetimes.nodeMs)
      return {
        certificate,
        trust: authority.trust,
        role: 'worker',
        raftId: undefined,
        dataKey: undefined,
        was: 'worker',
        version: 1,
      }
    },
    adopt: async (keys: KeyPair, response) => {
      adopted.push(response)
      credentials.replace({ own: { certificate: response.certificate, keys } })
    },
  })
  t.teardown(() => renewer.stop())
  renewer.start()
  /** Advances the clock and lets the triggered work finish. */
  const pass = async (ms: number, stepMs: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += stepMs) {
      clock.advance(stepMs)
      // Keys are generated on another thread. The next timer is set when the renewal has finished.
      while (clock.pending === 0) await new Promise((resolve) => setImmediate(resolve))
    }
  }
  return { clock, credentials, state, warnings, adopted, pass }
}

t.test('a certificate from a leader whose clock is ahead is refused, with both times logged, and requested again', async (t) => {
  const { credentials, state, warnings, adopted, pass } = setUp(t, 45 * dayMs)
  const { certificate } = credentials
  state.leaderAheadMs = 30 * dayMs
  await pass(3 * hourMs, hourMs)
  t.equal(adopted.length, 0)
  t.equal(credentials.certificate, certificate, 'the current certificate stays')
  t.ok(state.requests >= 3 && warnings.length === state.requests, `${state.requests} times`)
  // Midnight may have passed in these hours.
  const day = (atMs: number): string =>
    [atMs, atMs + 3 * hourMs].map((each) => new Date(each).toISOString().slice(0, 10)).join('|')
  for (const message of warnings) {
    t.match(message, 'not-yet-valid')
    t.match(message, new RegExp(`a manager whose clock says (${day(startMs + 30 * dayMs)})`))
    t.match(message, new RegExp(`this machine’s clock says (${day(startMs)})`))
    t.match(message, 'set right')
  }

  t.test('renewal succeeds once the leader’s clock is corrected', async (t) => {
    state.leaderAheadMs = 0
    await pass(hourMs, hourMs)
    t.equal(adopted.length, 1)
    await pass(2 * dayMs, hourMs)
    t.equal(adopted.length, 1, 'no further renewal follows')
  })
})

t.test('renewal fails while the local clock is behind, and succeeds once it is corrected', async (t) => {
  const { clock, state, warnings, adopted, pass } = setUp(t, 60 * dayMs)
  clock.aheadMs = -10 * dayMs
  await pass(3 * hourMs, hourMs)
  t.equal(adopted.length, 0)
  t.ok(warnings.length >= 3)
  clock.aheadMs = 0
  await pass(hourMs, hourMs)
  t.equal(adopted.length, 1)
  t.equal(state.requests, warnings.length + 1)
})

t.test('a certificate that has already expired by the local clock is refused', async (t) => {
  const { state, warnings, adopted, pass } = setUp(t, 45 * dayMs)
  state.leaderAheadMs = -91 * dayMs
  await pass(hourMs, hourMs)
  t.equal(adopted.length, 0)
  t.match(warnings[0], 'expired')
})

t.test('a certificate that is not yet valid is due for renewal', async (t) => {
  for (const aheadMs of [2 * dayMs, 30 * dayMs]) {
    const { adopted, pass } = setUp(t, -aheadMs)
    await pass(1, 1)
    t.equal(adopted.length, 1)
  }
  const { adopted, pass } = setUp(t, -2 * hourMs)
  await pass(dayMs, hourMs)
  t.equal(adopted.length, 0, 'clocks may differ by hours')
})

t.test('a certificate issued while the clock was ahead is renewed within an hour', async (t) => {
  const { clock, credentials, state, adopted, pass } = setUp(t, 0)
  // The renewal is due by both the leader's and the node's clock.
  clock.aheadMs = state.leaderAheadMs = 50 * dayMs
  await pass(2 * hourMs, hourMs)
  t.equal(adopted.length, 1)
  t.ok((credentials.certificate?.notBeforeMs ?? 0) > startMs + 49 * dayMs)
  clock.aheadMs = state.leaderAheadMs = 0
  await pass(hourMs, hourMs)
  t.equal(adopted.length, 2)
  t.ok((credentials.certificate?.notBeforeMs ?? 0) < startMs + dayMs)
})

t.test('renewal backs off if every new certificate is already due by the local clock', async (t) => {
  const { state, adopted, pass } = setUp(t, 45 * dayMs)
  state.leaderAheadMs = -80 * dayMs
  await pass(6 * hourMs, 60_000)
  t.ok(adopted.length > 0)
  t.ok(state.requests < 20, `${state.requests} in six hours`)
})
