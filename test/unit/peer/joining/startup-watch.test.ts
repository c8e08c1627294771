/**
 * Tests `StartupWatch`, which logs what a starting peer is waiting for, and decides which refusals by other peers are fatal.
 * `missed` simulates a failed connection attempt, and `over` resolves with the error that must stop the peer.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { silentLogger } from '../../../../lib/base/logger.js'
import type { LinkEvent, LinkPool } from '../../../../lib/overlay/transport/index.js'
import { StartupWatch } from '../../../../lib/peer/joining/startup-watch.js'
import { fakeClock } from '../../../support/cli/fake-deps.js'

function setUp() {
  const clock = fakeClock()
  const messages: string[] = []
  const stop = new AbortController()
  const logger = { ...silentLogger, warn: (_: object, msg: string) => void messages.push(msg) }
  const managers = ['m1', 'm2', 'm3'].map((node) => ({ node, address: `${node}:1` }))
  const state = { runningSinceMs: undefined as number | undefined, isManager: false }
  const [runningSinceMs, isManager] = [() => state.runningSinceMs, () => state.isManager]
  const stopping = stop.signal
  const subject = new StartupWatch({ node: 'me', clock, logger, stopping, runningSinceMs, isManager, managers: () => managers })
  let notify: (event: LinkEvent) => void = () => undefined
  const pool: Pick<LinkPool, 'observe'> = {
    observe: (observer) => {
      notify = observer
      return () => undefined
    },
  }
  subject.watch(pool as LinkPool)
  const missed = (error: SkeinError, node = 'm2'): void =>
    notify({ type: 'missed', node, address: 'a:1', evidence: 'closed', error } as LinkEvent)
  const linked = (node: string): void => notify({ type: 'up', node } as LinkEvent)
  return { subject, clock, messages, stop, missed, linked, state }
}

const removed = (node: string) => new SkeinError('ERR_SKEIN_REMOVED', `node ${node} was removed`, { node })

t.test('a wait periodically logs its goal and its obstacle until it ends', async (t) => {
  const { subject, clock, messages, missed } = setUp()
  const done = Promise.withResolvers<void>()
  const waited = subject.waitFor('a leader is known', done.promise)
  clock.advance(4_000)
  t.same(messages, [], 'nothing is logged during a normal election')
  clock.advance(1_000)
  missed(new SkeinError('ERR_SKEIN_UNREACHABLE', 'a:1: connection refused', { address: 'a:1' }))
  clock.advance(30_000)
  t.same(messages, ['still waiting until a leader is known', 'still waiting until a leader is known; a:1: connection refused'])
  done.resolve()
  await waited
  t.equal(clock.waiting(), 0)
})

t.test('the wait fails when a manager reports that this node was removed, but not for another node', async (t) => {
  const { subject, missed } = setUp()
  const waited = subject.waitFor('a leader is known', Promise.withResolvers<void>().promise)
  missed(removed('m2'))
  missed(removed('me'))
  await t.rejects(waited, { code: 'ERR_SKEIN_REMOVED', detail: { node: 'me' } })
  t.match(await subject.over, { code: 'ERR_SKEIN_REMOVED' })
})

t.test('the wait fails when a manager reports a duplicate of this node', async (t) => {
  const { subject, missed } = setUp()
  const waited = subject.waitFor('a leader is known', Promise.withResolvers<void>().promise)
  missed(new SkeinError('ERR_SKEIN_ALREADY_EXISTS', 'another process runs as node me', { kind: 'node', name: 'me' }))
  await t.rejects(waited, { code: 'ERR_SKEIN_ALREADY_EXISTS' })
})

t.test(
  'a manager or new worker stops when refused as a duplicate; an established worker continues, as its key may be stolen',
  async (t) => {
    // Each peer is refused as a duplicate, and then as removed. `code` shows which of the two stopped it.
    const ends = [
      { isManager: true, ranMs: 3_600_000, code: 'ERR_SKEIN_ALREADY_EXISTS' },
      { isManager: false, ranMs: 10_000, code: 'ERR_SKEIN_ALREADY_EXISTS' },
      { isManager: false, ranMs: 60_000, code: 'ERR_SKEIN_REMOVED' },
    ]
    for (const { isManager, ranMs, code } of ends) {
      const { subject, clock, missed, state } = setUp()
      Object.assign(state, { runningSinceMs: clock.now(), isManager })
      clock.advance(ranMs)
      missed(new SkeinError('ERR_SKEIN_ALREADY_EXISTS', 'another process runs as node me', { kind: 'node', name: 'me' }))
      missed(removed('me'))
      t.match(await subject.over, { code })
    }
  },
)

t.test('the wait fails only when a majority of managers rejects the certificate’s root', async (t) => {
  const { subject, missed, linked } = setUp()
  let isOver = false
  const waited = subject.waitFor('a session with the leader', Promise.withResolvers<void>().promise).finally(() => {
    isOver = true
  })
  const unknown = new SkeinError('ERR_SKEIN_BAD_CERTIFICATE', 'no root', { reason: 'unknown-root' })
  for (const node of ['m2', 'm2', 'w1', 'w2']) missed(unknown, node)
  linked('m2')
  missed(unknown, 'm3')
  await new Promise((resolve) => setImmediate(resolve))
  t.notOk(isOver, 'only m3 counts: m2 has connected since, and workers are ignored')
  missed(unknown, 'm1')
  await t.rejects(waited, { code: 'ERR_SKEIN_BAD_CERTIFICATE' })
})

t.test('unauthenticated rejections of its root do not stop a running peer', async (t) => {
  const { subject, clock, missed, state, stop } = setUp()
  state.runningSinceMs = clock.now()
  const promoted = subject.waitFor('a leader is known', Promise.withResolvers<void>().promise)
  let isOver = false
  void subject.over.then(() => {
    isOver = true
  })
  const unknown = new SkeinError('ERR_SKEIN_BAD_CERTIFICATE', 'no root', { reason: 'unknown-root' })
  for (const node of ['m1', 'm2', 'm3']) missed(unknown, node)
  await new Promise((resolve) => setImmediate(resolve))
  t.notOk(isOver)
  stop.abort()
  await t.rejects(promoted, { code: 'ERR_SKEIN_STOPPED' })
})

t.test('a stopped wait rejects with the peer’s failure, if there was one', async (t) => {
  const quiet = setUp()
  const waited = quiet.subject.waitFor('a leader is known', Promise.withResolvers<void>().promise)
  quiet.stop.abort()
  await t.rejects(waited, { code: 'ERR_SKEIN_STOPPED' })
  const failing = setUp()
  const failed = failing.subject.waitFor('a leader is known', Promise.withResolvers<void>().promise)
  failing.subject.fail(removed('me'))
  failing.stop.abort()
  await t.rejects(failed, { code: 'ERR_SKEIN_REMOVED' })
  await t.rejects(
    failing.subject.waitFor('more', Promise.withResolvers<void>().promise),
    { code: 'ERR_SKEIN_REMOVED' },
    'and every later one',
  )
})

t.test('the remedy for an unknown key is logged only if the key stays unknown', async (t) => {
  const { subject, clock, messages, missed } = setUp()
  const done = Promise.withResolvers<void>()
  const waited = subject.waitFor('a leader is known', done.promise)
  const rejected = new SkeinError('ERR_SKEIN_BAD_CERTIFICATE', 'join again with an empty directory', { reason: 'retired-root' })
  for (let second = 0; second < 36; second++) {
    missed(rejected)
    clock.advance(1_000)
  }
  t.same(messages, [
    'still waiting until a leader is known; the managers have not heard of this node’s key yet',
    'still waiting until a leader is known; join again with an empty directory',
  ])
  done.resolve()
  await waited
})
