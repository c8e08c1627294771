/**
 * Tests generic resources, such as GPUs: a node declares their ids, and its agent allocates them to the tasks that reserve some.
 * `bench` builds an agent with a fake leader, whose `first` is the initial task list. `again()` builds a restarted agent on the
 * same storage.
 */
import t from 'tap'
import { declaredIds } from '../../../../lib/model/nodes/generic.js'
import type { AssignedTask } from '../../../../lib/protocol/contract/peers/session.js'
import { GenericPool } from '../../../../lib/runtime/agent/generic-pool.js'
import { createBody } from '../../../../lib/runtime/drivers/docker/create-body.js'
import type { Assigned } from '../../../../lib/runtime/drivers/driver.js'
import { bench } from './bench.js'
import { aTask, complete, FakeDriver, incremental, settle } from './fakes.js'

function taskWithGpus(id: string, gpu: number | 'all', desired: AssignedTask['desired'] = 'running'): AssignedTask {
  const task = aTask(id, desired)
  return { ...task, spec: { ...task.spec, reserve: { ...task.spec.reserve, generic: { gpu } } } }
}

t.test('a GPU id is never allocated twice, even after an agent restart or while its task stops', async (t) => {
  const [driver, prepared] = [new FakeDriver(), new Map<string, Assigned>()]
  const prepare = driver.prepare.bind(driver)
  driver.prepare = (task) => prepare(prepared.set(task.id, task).get(task.id) as Assigned)
  const { agent, manager, again } = bench(t, { drivers: [driver], generic: { gpu: ['x', 'y', 'z'] } })
  const runs = (id: string) => manager.until(() => manager.stateOf(id) === 'running')
  const idsOf = (id: string) => prepared.get(id)?.spec.env.SKEIN_RESOURCE_GPU
  manager.first = complete([taskWithGpus('web.9.1', 2)])
  await agent.start()
  await runs('web.9.1')
  t.match(prepared.get('web.9.1'), { genericIds: { gpu: ['x', 'y'] }, spec: { env: { CUDA_VISIBLE_DEVICES: 'x,y' } } })
  await agent.stop({ drain: 'leave-tasks' })
  driver.recoverable.set('web.9.1', driver.unit('web.9.1'))
  manager.first = complete([taskWithGpus('web.1.1', 1), taskWithGpus('web.2.1', 4), taskWithGpus('web.9.1', 2)])
  await again(driver).start()
  await runs('web.1.1')
  await manager.until(() => manager.stateOf('web.2.1') === 'rejected')
  t.same([idsOf('web.1.1'), manager.reportOf('web.2.1')?.message], ['z', 'the task reserves 4 gpu, and this node declares 3'])
  const gate = Promise.withResolvers<void>()
  driver.stopGate = gate
  manager.push(incremental(1, { set: [taskWithGpus('web.9.1', 2, 'shutdown'), taskWithGpus('web.9.2', 2)] }))
  await manager.until(() => manager.stateOf('web.9.2') === 'preparing')
  await settle()
  t.equal(idsOf('web.9.2'), undefined)
  gate.resolve()
  await runs('web.9.2')
  t.equal(idsOf('web.9.2'), 'x,y')
})

t.test('a container gets its GPUs as device requests', async (t) => {
  const task = { ...aTask('web.1.1'), slot: '1', secrets: new Map(), configs: new Map() }
  const log = { driver: 'local', bytesMax: 1, filesMax: 1 }
  const around = { node: 'n', image: 'i', mounts: [], network: undefined, forwardsPorts: false, cpus: 1, log }
  const requests = (genericIds: NonNullable<Assigned['genericIds']>) =>
    createBody({ ...task, genericIds }, around).HostConfig.DeviceRequests
  t.same(requests({ gpu: ['0', '2'] }), [{ Driver: '', DeviceIDs: ['0', '2'], Capabilities: [['gpu']] }])
  t.same(requests({ gpu: ['nvidia.com/gpu=1'] }), [{ Driver: 'cdi', DeviceIDs: ['nvidia.com/gpu=1'] }])
  t.equal(requests({ fpga: ['0'] }), undefined)
})

t.test('a node declares counts or ids, and nothing else', async (t) => {
  // `o` is the option's name in error messages.
  t.same(declaredIds({ gpu: 2, constructor: ['a'] }, 'o'), { gpu: ['0', '1'], constructor: ['a'] })
  for (const gpu of [0, 1.5, 1_001, 'all', [], ['a', 'a'], ['a,b']]) t.throws(() => declaredIds({ gpu }, 'o'), /^o\.gpu/)
})

t.test('a reused container gets its ids again, unless another slot has them', async (t) => {
  // The callback says that each task reuses a container with GPU `y`. A slot is one replica. Its successive tasks (generations)
  // never run that container at the same time, so they may hold the same id.
  const pool = new GenericPool({ gpu: ['x', 'y'] }, () => ({ gpu: ['y'] }))
  const claim = async (slot: number, generation: number) =>
    await pool.claim({ ...taskWithGpus(`web.${slot}.${generation}`, 1), service: 'web', slot }, new AbortController().signal)
  t.strictSame([await claim(1, 1), await claim(1, 2), await claim(2, 1)], [{ gpu: ['y'] }, { gpu: ['y'] }, { gpu: ['x'] }])
})
