/**
 * Tests how a node's agent passes secrets and configs (payloads) to its tasks, and zeroes them when they are no longer needed.
 * `bench` builds an agent with a fake leader and driver. `manager.first` is the initial assignment message, `push` sends later
 * ones, and `settle()` lets pending callbacks run.
 */
import t from 'tap'
import { keysUnder } from '../../../../lib/base/storage/keyspace.js'
import type { AssignedTask } from '../../../../lib/protocol/contract/peers/session.js'
import { inlineDriver } from '../../../../lib/runtime/drivers/index.js'
import { bench } from './bench.js'
import { aTask, complete, incremental, settle } from './fakes.js'

const text = 'a secret known to this test'
const newSecret = (): { id: string; data: Uint8Array } => ({ id: 'secret000001', data: Buffer.from(text) })
const isZeroed = (data: Uint8Array): boolean => data.every((byte) => byte === 0)

function taskWithSecret(id: string, driver = 'fake'): AssignedTask {
  const task = aTask(id, 'running', driver)
  return { ...task, spec: { ...task.spec, secrets: [{ id: 'secret000001', target: 'password' }] } }
}

t.test('a task is prepared when its secrets have come, and not before', async (t) => {
  const { agent, manager, driver } = bench(t)
  manager.first = complete([taskWithSecret('web.1.1'), aTask('web.2.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.2.1') === 'running')
  t.same(driver.calls, ['prepare web.2.1', 'start web.2.1'], 'the other does not wait for it')
  manager.push({ ...incremental(1, {}), secrets: [newSecret()] })
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
})

t.test('an in-process task gets its secrets in its context, and they are zeroed when it ends', async (t) => {
  let seen: Uint8Array | undefined
  let read = ''
  const driver = inlineDriver({
    functions: {
      work: async ({ secrets }) => {
        seen = secrets.get('password')
        read = Buffer.from(seen ?? []).toString()
      },
    },
  })
  const { agent, manager } = bench(t, { drivers: [driver] })
  manager.first = { ...complete([taskWithSecret('web.1.1', 'inline')]), secrets: [newSecret()] }
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'complete')
  t.equal(read, text)
  t.ok(seen !== undefined && isZeroed(seen))
})

t.test('the agent forgets a secret when the manager says that no task here needs it', async (t) => {
  const { agent, manager } = bench(t)
  const secret = newSecret()
  manager.first = { ...complete([taskWithSecret('web.1.1')]), secrets: [secret] }
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  t.notOk(isZeroed(secret.data))
  manager.push({ ...incremental(1, {}), dropSecrets: [secret.id] })
  await settle()
  t.ok(isZeroed(secret.data))
})

t.test('a new stream that omits a task drops the secret of that task', async (t) => {
  const { agent, manager } = bench(t)
  const secret = newSecret()
  manager.first = { ...complete([taskWithSecret('web.1.1')]), secrets: [secret] }
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  manager.first = complete([aTask('web.2.1')])
  manager.push(incremental(7, {})) // a gap: the agent asks for everything again
  await manager.until(() => manager.stateOf('web.2.1') === 'running')
  t.equal(agent.session, 's1', 'in the same session')
  t.ok(isZeroed(secret.data))
})

t.test('the agent keeps only the secrets of unfinished tasks without a session, and none after stop', async (t) => {
  const fixture = bench(t)
  const { agent, manager, driver } = fixture
  const [retained, ofFinishedTask] = [newSecret(), { id: 'secret000002', data: Buffer.from(text) }]
  const ending = taskWithSecret('web.2.1')
  const second = { ...ending, spec: { ...ending.spec, secrets: [{ id: ofFinishedTask.id, target: 'other' }] } }
  manager.first = { ...complete([taskWithSecret('web.1.1'), second]), secrets: [retained, ofFinishedTask] }
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running' && manager.stateOf('web.2.1') === 'running')
  driver.unit('web.2.1').exit({ code: 0 })
  await manager.until(() => manager.stateOf('web.2.1') === 'complete')
  t.notOk(isZeroed(ofFinishedTask.data), 'kept until the leader drops it or the session ends')
  fixture.connectError = new Error('nobody leads')
  fixture.loseLeader()
  await settle()
  t.ok(isZeroed(ofFinishedTask.data))
  t.notOk(isZeroed(retained.data))
  await agent.stop()
  t.ok(isZeroed(retained.data))
})

t.test('the agent stores the ids of secrets on disk, but never their values', async (t) => {
  const { agent, manager, storage } = bench(t)
  manager.first = { ...complete([taskWithSecret('web.1.1')]), secrets: [newSecret()] }
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  const rows: Buffer[] = []
  for await (const { value } of storage.open().range(keysUnder('agent'))) rows.push(Buffer.from(value))
  t.ok(Buffer.concat(rows).includes('secret000001'))
  t.notOk(Buffer.concat(rows).includes(text.slice(0, 8)))
})

const newConfig = () => ({ id: 'config000001', data: Buffer.from('listen 80;') })

function taskWithSecretAndConfig(id: string, driver = 'fake'): AssignedTask {
  const task = taskWithSecret(id, driver)
  return { ...task, spec: { ...task.spec, configs: [{ id: 'config000001', target: 'etc/app.conf' }] } }
}

t.test('a task is prepared when both its secrets and its configs have come', async (t) => {
  const { agent, manager, driver } = bench(t)
  manager.first = { ...complete([taskWithSecretAndConfig('web.1.1'), taskWithSecret('web.2.1')]), secrets: [newSecret()] }
  await agent.start()
  await manager.until(() => manager.stateOf('web.2.1') === 'running')
  t.same(driver.calls, ['prepare web.2.1', 'start web.2.1'])
  manager.push({ ...incremental(1, {}), configs: [newConfig()] })
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
})

t.test('a function finds private copies of its configs in its context', async (t) => {
  const read: string[] = []
  const driver = inlineDriver({
    functions: {
      work: async ({ configs }) => {
        read.push(Buffer.from(configs.get('etc/app.conf') ?? []).toString())
        configs.get('etc/app.conf')?.fill(0)
      },
    },
  })
  const { agent, manager } = bench(t, { drivers: [driver] })
  manager.first = { ...complete([taskWithSecretAndConfig('web.1.1', 'inline')]), secrets: [newSecret()], configs: [newConfig()] }
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'complete')
  manager.push(incremental(1, { set: [taskWithSecretAndConfig('web.2.1', 'inline')] }))
  await manager.until(() => manager.stateOf('web.2.1') === 'complete')
  t.same(read, ['listen 80;', 'listen 80;'])
})

t.test('an unavailable config rejects the task, and the error names the config', async (t) => {
  const { agent, manager } = bench(t)
  manager.first = { ...complete([taskWithSecretAndConfig('web.1.1')]), secrets: [newSecret()], configs: [{ id: 'config000001' }] }
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'rejected')
  t.match(manager.reportOf('web.1.1'), { message: /config etc\/app\.conf \(config000001\): the cluster has it no more/ })
})

t.test('the agent forgets a config when the manager says so, and a task that comes later waits for it again', async (t) => {
  const { agent, manager, driver } = bench(t)
  const config = newConfig()
  manager.first = { ...complete([taskWithSecretAndConfig('web.1.1')]), secrets: [newSecret()], configs: [config] }
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  manager.push({ ...incremental(1, {}), dropConfigs: [config.id] })
  await settle()
  t.ok(isZeroed(config.data))
  manager.push(incremental(2, { set: [taskWithSecretAndConfig('web.2.1')] }))
  await settle()
  t.notOk(driver.calls.includes('prepare web.2.1'))
  manager.push({ ...incremental(3, {}), configs: [newConfig()] })
  await manager.until(() => manager.stateOf('web.2.1') === 'running')
})
