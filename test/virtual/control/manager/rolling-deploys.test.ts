/**
 * Tests that subscribers miss no broadcast or queue event when managers stop gracefully, as in a rolling deploy of an app that
 * embeds skein. After a leader failure, they are notified of a gap instead, which `listen` records as 'gap'.
 *
 * `startTraffic(t, sender, subscribers)` keeps broadcasting numbered messages and running queue jobs. It returns a function that
 * stops them, and asserts that each subscriber received exactly what was sent, in order. `rollUnderTraffic(t, 1)` does that while
 * three managers restart in turn, once. `pass(ms)` advances virtual time.
 */
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { split } from '../../../cluster/test-nodes.js'
import { clock, connect, eventually, pass, startCluster, startPeer } from '../../support.js'
import { listen, rollUnderTraffic, startTraffic } from './rolling-deploys.js'

t.test('a rolling deploy loses no broadcast or queue event', (t) => rollUnderTraffic(t, 1))

t.test('nothing is lost when the old managers of a surge deploy leave together', async (t) => {
  const first = await startPeer(t, {})
  const join = await first.invite('manager')
  const others = await Promise.all(Array.from({ length: 5 }, () => startPeer(t, { join })))
  await eventually('five vote', async () => first.status().quorum.voters === 5)
  const check = await startTraffic(t, others[4]!, others.slice(2))
  await pass(100)
  await Promise.all([first, ...others.slice(0, 2)].map((peer) => peer.stop()))
  await check()
})

t.test('nothing is lost when a leader with a large backlog is demoted', async (t) => {
  const { managers, client } = await startCluster(t)
  for (let count = 0; count < 4; count++) await client.broadcast('large', new Uint8Array(1_000_000))
  const check = await startTraffic(t, client, [client, managers[1]!.peer])
  await client.nodes.demote('m1')
  await eventually('it is a worker', async () => managers[0]!.peer.role === 'worker')
  await check()
})

t.test('subscribers get a gap after the leader has failed', async (t) => {
  const { managers } = await startCluster(t)
  const seen = await listen(managers[1]!.peer)
  const heal = split(managers.slice(0, 1), managers.slice(1))
  await eventually('both are told', async () => seen.messages.length > 0 && seen.events.length > 0)
  heal()
  t.strictSame(seen, { messages: ['gap'], events: ['gap'] })
})

t.test('a running cron job finishes during a stop, unless timeoutMs is too short', async (t) => {
  const manager = await startPeer(t, {})
  const join = await manager.invite('worker')
  for (const kind of ['peer', 'client']) {
    for (const timeoutMs of [undefined, 4_000, 20_000]) {
      const app = kind === 'peer' ? await startPeer(t, { join }) : await connect(join)
      const [name, steps] = [`${kind}-${timeoutMs}`, [] as string[]]
      app.cron(name, '0 0 29 2 *', async ({ signal }) => {
        steps.push('started')
        await pass(6_000)
        steps.push(signal.aborted ? 'aborted' : 'finished')
      })
      // The schedule is 29 February, so the run is triggered by hand.
      await eventually('it is requested', () => manager.duties.run(name).then(() => true))
      await eventually('it runs', async () => steps.length > 0)
      await app.stop({ timeoutMs })
      t.strictSame(steps, ['started', timeoutMs === 4_000 ? 'aborted' : 'finished'], name)
    }
  }
})

t.test('either stopMs or timeoutMs gives a running job more than the default time during a stop', async (t) => {
  const manager = await startPeer(t, {})
  const join = await manager.invite('worker')
  const cases = [
    [undefined, undefined, 'aborted'],
    [60_000, undefined, 'finished'],
    [undefined, 60_000, 'finished'],
    [60_000, 35_000, 'aborted'],
    [35_000, 60_000, 'aborted'],
  ] as const
  for (const kind of ['peer', 'client']) {
    for (const [stopMs, timeoutMs, outcome] of cases) {
      const app = kind === 'peer' ? await startPeer(t, { join }) : await connect(join)
      const [queue, steps] = [createQueue(app, `${kind}-${stopMs}-${timeoutMs}`), [] as string[]]
      queue.work(
        async ({ signal }) => {
          steps.push('started')
          await pause(clock, 45_000, signal)
          steps.push(signal.aborted ? 'aborted' : 'finished')
        },
        { stopMs },
      )
      await queue.add(1)
      await eventually('it runs', async () => steps.length > 0)
      await app.stop({ timeoutMs })
      t.strictSame(steps, ['started', outcome], queue.name)
      t.equal((await manager.queues.get(queue.name)).counts.completed, outcome === 'finished' ? 1 : 0)
    }
  }
})
