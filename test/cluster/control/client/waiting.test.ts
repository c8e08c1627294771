/**
 * Tests the `wait` option, with which a call resolves only once its change has taken effect. A service "gives up" when it has
 * exhausted its restart attempts.
 */
import t from 'tap'
import { inlineDriver, type Peer } from '../../../../lib/index.js'
import { eventually, startPeer } from '../../../support/cluster.js'

t.jobs = 3

/** A driver whose functions keep running for `stopMs` after the stop signal. */
function slowToStop(running: Set<string>, stopMs: number) {
  return inlineDriver({
    functions: {
      write: async ({ signal, task }) => {
        running.add(task.id)
        await new Promise((resolve) => signal.addEventListener('abort', () => setTimeout(resolve, stopMs), { once: true }))
        running.delete(task.id)
      },
    },
  })
}

t.test('with `wait` a call returns when every process that it stops has ended', { timeout: 120_000 }, async (t) => {
  const running = new Set<string>()
  const drivers = [slowToStop(running, 700)]
  const manager = await startPeer(t, { name: 'm1', drivers })
  const worker = await startPeer(t, { name: 'w1', join: await manager.invite('worker'), drivers })
  const spec = { name: 'ledger', mode: { replicas: 4 }, task: { driver: 'inline', command: ['write'] } }

  t.match(await manager.services.create(spec, { wait: true }), { running: 4 })
  t.equal(running.size, 4)
  t.match(await manager.services.scale('ledger', 2, { wait: true }), { desired: 2, running: 2 })
  t.equal(running.size, 2)
  const onWorker = async (peer: Peer): Promise<number> => {
    const { items } = await peer.tasks.list({ node: worker.id })
    return items.filter(({ observed }) => observed === 'running').length
  }
  t.match(await manager.nodes.drain('w1', { wait: true }), { availability: 'drain' })
  t.equal(await onWorker(manager), 0)
  await eventually('both run on the manager', async () => running.size === 2)
  await manager.services.remove('ledger', { wait: true })
  t.equal(running.size, 0)
})

t.test('a call that waits fails when the service gives up, and the change stays', { timeout: 60_000 }, async (t) => {
  const peer = await startPeer(t, { name: 'm1' })
  const spec = { name: 'bad', task: { command: ['no-such-command'] }, restart: { when: 'none' as const } }
  await t.rejects(peer.services.create(spec, { wait: true }), { code: 'ERR_SKEIN_TASKS_EXHAUSTED' })
  t.match(await peer.services.get('bad'), { running: 0 })
})

t.test(
  'a service that gave up gets new attempts with a scale or an update that changes nothing',
  { timeout: 60_000 },
  async (t) => {
    let isFixed = false
    const api = async ({ signal }: { readonly signal: AbortSignal }): Promise<void> => {
      if (!isFixed) throw new Error('the database is down')
      await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))
    }
    const { services } = await startPeer(t, { name: 'm1', drivers: [inlineDriver({ functions: { api } })] })
    const spec = { name: 'api', task: { driver: 'inline', command: ['api'] }, restart: { delayMs: 20, attemptsMax: 1 } }
    const gaveUp = { code: 'ERR_SKEIN_TASKS_EXHAUSTED' }
    await t.rejects(services.create(spec, { wait: true }), gaveUp)
    await t.rejects(services.scale('api', 1, { wait: true }), gaveUp, 'it was tried again, and gave up again')
    isFixed = true
    t.match(await services.update('api', (same) => same, { wait: true }), { running: 1 })
    const before = await services.get('api')
    t.match(await services.restart('api', { wait: true }), { running: 1 })
    t.ok((await services.get('api')).specVersion > before.specVersion)
  },
)
