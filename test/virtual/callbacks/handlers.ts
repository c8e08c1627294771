/**
 * The rows for job handlers, singletons, cron jobs, listeners and function options in the matrix that tests how skein handles
 * bugs in an app's callbacks (see `table.ts`).
 *
 * `faulty(correct, stop)` wraps a callback with the mistake under test. The mistake `stops` awaits `stop` from inside the
 * callback. `outcomes` gives the expected result for each mistake: works (the default), warns, fails, waits, or stalls (waits
 * with a warning). `named` matches a message that identifies the callback.
 */
import assert from 'node:assert/strict'
import { SkeinError } from '../../../lib/base/errors.js'
import { silentLogger } from '../../../lib/base/logger.js'
import { createCache } from '../../../lib/features/cache/cache.js'
import { EphemeralKeys } from '../../../lib/features/kv/ephemeral-keys.js'
import { createQueue } from '../../../lib/features/queues/index.js'
import { Mailbox } from '../../../lib/features/topics/mailbox.js'
import { TopicChannel } from '../../../lib/frontends/adapters/socket-io/channel.js'
import type { Peer, Registration } from '../../../lib/index.js'
import { connect, freshDir, pass } from '../support.js'
import { all, awaited, badResult, cancelling, type Row, whenThrowing } from './table.js'

function jobRow(stopped: 'worker' | 'peer' | 'client'): Row {
  return {
    covers: ['Queue.work(handler)'],
    variant: `on a ${stopped}`,
    named: /the handler|job a: attempt 1 failed|awaits the stop/,
    // The job of a stopped peer or client waits for another worker.
    outcomes: { ...awaited, stops: stopped === 'worker' ? 'works' : 'stalls' },
    ...(stopped !== 'worker' && { only: ['stops'] }),
    async run({ faulty, startPeer, atEnd, logger }) {
      const leader = await startPeer()
      const join = await leader.invite('worker')
      const host =
        stopped === 'client' ? await connect(join, { logger }) : stopped === 'peer' ? await startPeer({ join }) : leader
      atEnd(() => host.stop())
      const worker: { stop(): unknown } = createQueue(host, 'mail').work(
        faulty(undefined, () => (stopped === 'worker' ? worker : host).stop()),
      )
      const queue = createQueue(leader, 'mail')
      await queue.add({ to: 'ada' }, { id: 'a', attemptsMax: 1 })
      await queue.result('a')
    },
  }
}

/**
 * Two rows for work that runs in one process at a time. The callback stops its own registration in one, and the whole peer in the
 * other.
 */
function dutyRows(name: string, register: (peer: Peer, work: never) => Registration): Row[] {
  return (['registration', 'peer'] as const).map((stopped) => ({
    covers: [name],
    variant: `with its ${stopped}`,
    named: /the work (failed|ignores)/,
    outcomes: { ...whenThrowing('warns'), never: 'warns', stops: 'works' },
    ...(stopped === 'peer' && { only: ['stops'] }),
    async run({ faulty, startPeer, called }) {
      const peer = await startPeer()
      const registration: Registration = register(
        peer,
        faulty(undefined, () => (stopped === 'peer' ? peer : registration).stop()),
      )
      await called
      await pass(100)
      await registration.stop()
    },
  }))
}

/**
 * The sets of outcomes: `whenThrowing` covers throws and rejections, and `badResult` a missing or mistyped result. With
 * `awaited`, an exception fails the operation, and a hang (`never`) makes it wait. With `cancelling`, a throw fails it, but a
 * rejection only warns. `covers` names the public callbacks that a row stands for, and `called` resolves at the callback's first
 * call.
 */
export const handlerRows: readonly Row[] = [
  ...(['worker', 'peer', 'client'] as const).map(jobRow),
  ...dutyRows('Coordination.singleton(work)', (peer, work) => peer.singleton('one', work)),
  ...dutyRows('Coordination.cron(work)', (peer, work) => peer.cron('often', '*/5 * * * * *', work)),
  ...dutyRows('Peer.onLeader(work)', (peer, work) => peer.onLeader(work)),
  {
    covers: ['OnStop.onStop(work)'],
    named: /onStop|awaits the stop/,
    outcomes: { ...whenThrowing('warns'), never: 'warns', stops: 'warns' },
    async run({ faulty, startPeer }) {
      const peer = await startPeer()
      peer.onStop(faulty(undefined, () => peer.stop()))
      await peer.stop({ timeoutMs: 20_000 })
    },
  },
  {
    covers: ['WorkOptions.onFailed'],
    named: /onFailed/,
    outcomes: { ...whenThrowing('warns'), stops: 'works' },
    async run({ faulty, startPeer, called }) {
      const queue = createQueue(await startPeer(), 'mail')
      const worker: { stop(): unknown } = queue.work(() => Promise.reject(new Error('no')), {
        onFailed: faulty(undefined, () => worker.stop()),
      })
      await queue.add({}, { id: 'a', attemptsMax: 1 })
      await called
      assert.equal((await queue.get('a'))?.state, 'dead')
    },
  },
  {
    covers: ['Locks.with(work)'],
    named: /lock door/,
    outcomes: { ...awaited, stops: 'warns' },
    async run({ faulty, startPeer, mistake }) {
      const peer = await startPeer()
      try {
        await peer.locks.with(
          'door',
          faulty(undefined, () => peer.stop()),
        )
      } finally {
        if (mistake !== 'stops') await peer.locks.with('door', () => {}, { waitMs: 0 }).catch(() => assert.fail('still held'))
      }
    },
  },
  {
    covers: ['Cache.getOrSet(load)'],
    named: /getOrSet: load/,
    outcomes: { ...awaited, never: 'stalls', stops: 'works' },
    async run({ faulty, startPeer }) {
      const peer = await startPeer()
      await createCache(peer, 'pages').getOrSet(
        'a',
        faulty(
          () => 'page',
          () => peer.stop(),
        ),
      )
    },
  },
  ...(['on', 'once'] as const).map(
    (method): Row => ({
      covers: [`Peer.${method}(listener)`, 'Peer.off(listener)'],
      named: /a listener for 'member'/,
      outcomes: { ...whenThrowing('warns'), stops: 'works' },
      async run({ faulty, startPeer, called }) {
        const leader = await startPeer()
        const worker = await startPeer({ join: await leader.invite('worker') })
        leader[method](
          'member',
          faulty(undefined, () => leader.stop()),
        )
        await Promise.all([worker.stop(), called])
      },
    }),
  ),
  {
    covers: ['Logger.info', 'Logger.debug', 'Logger.warn', 'Logger.error'],
    named: /the logger/,
    outcomes: whenThrowing('warns'),
    run: async ({ faulty, startPeer }) =>
      await (await startPeer({ logger: { ...silentLogger, info: faulty() } })).kv.put('a', 'b'),
  },
  {
    covers: ['PeerOptions.join'],
    named: /join: its function/,
    outcomes: { ...awaited, ...badResult('fails') },
    async run({ faulty, startPeer }) {
      const leader = await startPeer()
      const join = await leader.invite('worker')
      await startPeer({ join: faulty(() => join) })
      assert.equal((await leader.nodes.list()).items.length, 2)
    },
  },
  {
    covers: ['PeerOptions.passphrase'],
    named: /passphrase: its function/,
    outcomes: { ...awaited, ...badResult('fails') },
    run: ({ t, faulty, startPeer }) => startPeer({ dir: freshDir(t), passphrase: faulty(() => 'correct horse battery') }),
  },
  {
    covers: ['ClientOptions.reread'],
    named: /reread/,
    // A failure means that the URL's source is unavailable, so the client keeps its current URL.
    outcomes: { wrongType: 'warns', never: 'waits' },
    async run({ faulty, startPeer, atEnd }) {
      const [url, stopping] = [await (await startPeer()).invite('manager'), new AbortController()]
      atEnd(() => stopping.abort())
      await (await connect(url, { reread: faulty(() => url), signal: stopping.signal })).kv.put('a', 'b')
    },
  },
  {
    covers: ['KV.onLost(listener)'],
    named: /a listener of kv\.onLost/,
    outcomes: whenThrowing('warns'),
    async run({ faulty, logger }) {
      const [keys, lease] = [new EphemeralKeys(logger), new AbortController()]
      keys.onLost(faulty())
      const next = new Promise((resolve) => keys.onLost(resolve))
      // Tie a key to a lease, and lose the lease. The second listener must still be called.
      keys.willWrite('a', lease.signal)
      lease.abort(new SkeinError('ERR_SKEIN_LEASE_LOST', 'lost', { leaseMs: 1 }))
      await next
    },
  },
  {
    covers: ['SubscribeOptions.onGap'],
    named: /onGap/,
    outcomes: { ...cancelling, stops: 'works' },
    async run({ faulty }) {
      // A mailbox buffers the messages of one subscription. A gap means that some may have been missed.
      const mailbox: Mailbox = new Mailbox({ onGap: faulty(undefined, () => mailbox.close()) }, () => {})
      mailbox.open({ term: 1, index: 0 })
      mailbox.markGap()
      await Promise.all([all(mailbox), pass(10).then(() => mailbox.close())])
    },
  },
  {
    covers: ['AdapterOptions.onError'],
    named: /onError/,
    outcomes: whenThrowing('warns'),
    async run({ faulty, startPeer }) {
      new TopicChannel(await startPeer(), { prefix: '', deadlineMs: 1, app: undefined, onError: faulty() }).report(
        new Error('lost'),
      )
    },
  },
]
