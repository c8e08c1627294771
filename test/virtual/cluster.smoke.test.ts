/**
 * Basic tests of a cluster of real peers on an in-memory network, and of the virtual clock that drives it. `pass(ms)` advances
 * that clock. The inline driver runs tasks as functions, and a node's `executing` holds those that run now.
 */
import { readFile } from 'node:fs/promises'
import t from 'tap'
import { makeKeyPair } from '../../lib/protocol/security/index.js'
import { leaderOf } from '../cluster/test-nodes.js'
import { clock, pass, startCluster } from './support.js'

t.test('a client deploys and updates a service, and the cluster outlives its leader', async (t) => {
  const cluster = await startCluster(t, { managers: 3, workers: 2 })
  const { services } = cluster.client
  const task = { driver: 'inline', command: ['web'] }
  await services.create({ name: 'web', mode: { replicas: 5 }, task }, { wait: true })
  const leader = await leaderOf(cluster)
  await leader.stop()
  await services.update('web', (spec) => ({ ...spec, task: { ...task, env: { RELEASE: '2' } } }), { wait: true })
  t.match(await services.get('web'), { specVersion: 2, running: 5 })
  t.equal(leader.executing.size, 0)
})

t.test('if a newer update interrupts a wait, the error shows that the first change was stored', async (t) => {
  const { services } = (await startCluster(t, { managers: 1, workers: 1 })).client
  await services.create({ name: 'web', task: { driver: 'inline', command: ['web'] } }, { wait: true })
  const set = (name: string) =>
    services.update('web', (spec) => ({ ...spec, task: { ...spec.task, env: { ...spec.task.env, [name]: '1' } } }), {
      wait: true,
    })
  const first = t.rejects(set('A'), { code: 'ERR_SKEIN_VERSION_CONFLICT', detail: { isApplied: true } })
  await pass(500)
  await Promise.all([first, set('B')])
  t.same((await services.get('web')).spec.task.env, { A: '1', B: '1' })
})

t.test('virtual time stands still while the process reads or computes', async (t) => {
  const beganMs = clock.now()
  const passing = pass(1)
  await readFile(import.meta.filename)
  await makeKeyPair()
  t.equal(clock.now(), beganMs)
  await passing
  t.equal(clock.now(), beganMs + 1)
})
