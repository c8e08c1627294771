/**
 * Tests how a worker interacts with a driver whose tasks run remotely, such as Kubernetes pods. A health probe that cannot reach
 * its task must not fail that task. Also covers evictions, interrupted execs, and passing `minRunning` to the driver as a
 * disruption budget. The tests control the fake driver through `far`, and run in virtual time.
 */
import { once } from 'node:events'
import t from 'tap'
import { inlineDriver, type RuntimeDriver } from '../../../lib/index.js'
import type { ExecOptions } from '../../../lib/model/tasks/task-io.js'
import type { UnitEnd } from '../../../lib/runtime/drivers/driver.js'
import { classifyExecError } from '../../../lib/runtime/drivers/probe-failure.js'
import { connect, eventually, pass, startCluster, startPeer, type Teardown } from '../support.js'

type Exec = (options: ExecOptions) => Promise<number>
const hang: Exec = ({ signal }) => once(signal, 'abort').then(() => 1)
/**
 * An exec that fails with this message. As in the real drivers, `classifyExecError` decides whether that is the task's fault or
 * means that it was not reached.
 */
const failure =
  (message: string): Exec =>
  (options) =>
    Promise.reject(classifyExecError(new Error(message), 'pod', options))
/**
 * With the suffix `Local (0.0.0.0:0)`, the node itself has no route, which is not the task's fault. Without it (`noHost`), the
 * probe counts as failed.
 */
const noRoute = 'connect EHOSTUNREACH 10.0.0.2:80 - Local (0.0.0.0:0)'
const noHost: Exec = () => Promise.reject(Object.assign(new Error('connect EHOSTUNREACH 10.0.0.2:80'), { code: 'EHOSTUNREACH' }))
const check = { command: ['true'], intervalMs: 500, timeoutMs: 500, retries: 1 }
const task = { driver: 'far', command: ['web'] }

async function setUp(t: Teardown, size = { managers: 1 }) {
  const { client, managers } = await startCluster(t, size)
  const inline = inlineDriver({ functions: { web: async ({ signal }) => void (await once(signal, 'abort')) } })
  const far = { exec: (async () => 0) as Exec, budgets: [] as number[], isServing: false, evict() {} }
  const driver: RuntimeDriver = {
    ...inline,
    name: 'far',
    abilities: ['exec'],
    setBudgets: (budgets) => (far.budgets = [...budgets.values()]),
    prepare: async (task, signal) => {
      const unit = await inline.prepare(task, signal)
      const [wait, evicted] = [unit.wait.bind(unit), Promise.withResolvers<UnitEnd>()]
      far.evict = () => evicted.resolve({ code: 137, why: `evicted: a drain` })
      return Object.assign(unit, {
        wait: () => Promise.race([wait(), evicted.promise]),
        exec: (_: unknown, options: ExecOptions) => far.exec(options),
        setServing: (isServing: boolean) => (far.isServing = isServing),
      })
    },
  }
  const worker = await startPeer(t, { name: 'w', join: await client.invite('worker'), drivers: [driver] })
  return { client, managers, worker, far }
}

t.test('a probe that cannot reach its task does not fail it, and is reported on the node', async (t) => {
  const { client, far } = await setUp(t)
  await client.services.create({ name: 'web', task: { ...task, health: check, ready: check } }, { wait: true })
  const reason = async () => (await client.nodes.get('w')).why
  const outages: Record<string, Exec> = {
    'error dialing backend': failure('error dialing backend'),
    'cannot spawn': () => Promise.reject(new Error('cannot spawn', { cause: { code: 'EMFILE' } })),
    [noRoute]: () => Promise.reject(new Error(noRoute)),
    'the engine hangs': (options) => options.onDelay?.('the engine hangs') ?? hang(options),
  }
  for (const [title, exec] of Object.entries(outages)) {
    far.exec = exec
    await eventually('the node shows it', async () => (await reason()) === `probes do not reach their tasks: ${title}`)
    t.hasStrict(await client.services.get('web'), { running: 1, ready: 1 }, title)
    await client.services.create({ name: 'other', task }, { wait: true })
    await client.services.remove('other')
    far.exec = async () => 0
    await eventually('the trouble ends', async () => !(await reason()).includes('probes'))
  }
  t.equal((await client.tasks.list({ service: 'web' })).items.length, 1)
  for (const [message, exec] of Object.entries({
    'no response': hang,
    EHOSTUNREACH: noHost,
    OCI: failure('OCI runtime exec failed'),
  })) {
    far.exec = exec
    await eventually('a fault of the task still fails it', async () =>
      (await client.tasks.list({ service: 'web' })).items.some(
        (each) => each.observed === 'failed' && each.why.includes(message),
      ),
    )
  }
})

t.test('a first deploy reports that its probes cannot reach the task, and continues once they can', async (t) => {
  const { client, far } = await setUp(t)
  for (const name of ['health', 'ready']) {
    far.exec = failure('forbidden')
    const created = client.services.create({ name, task: { ...task, [name]: check } }, { wait: true })
    await t.rejects(created, /its probes do not reach it: forbidden/)
    far.exec = async () => 0
    await eventually('it runs', async () => (await client.services.get(name)).running === 1)
    t.equal((await client.tasks.list({ service: name })).items.length, 1)
  }
})

t.test('an eviction uses up no restart, and fails no rollout or job', async (t) => {
  const { client, far } = await setUp(t)
  const restart = { when: 'none', delayMs: 100 } as const
  const runs = (service: string, count: number) =>
    eventually(`task ${count} runs`, async () =>
      (await client.tasks.list({ service })).items.some(({ id, observed }) => id.endsWith(`.${count}`) && observed === 'running'),
    )
  await client.services.create({ name: 'web', task, restart }, { wait: true })
  const updated = client.services.update('web', (spec) => ({ ...spec, task: { ...task, env: { A: '1' } } }), { wait: true })
  await runs('web', 2)
  far.evict()
  await updated
  t.hasStrict(await client.services.get('web'), { running: 1, update: { state: 'completed' } })
  await client.services.create({ name: 'job', mode: { job: {} }, task, restart })
  await runs('job', 1)
  far.evict()
  await runs('job', 2)
})

t.test('a driver is told each change of minRunning, and which tasks are serving', async (t) => {
  const { client, far } = await setUp(t)
  await client.services.create({ name: 'web', task: { ...task, ready: check } }, { wait: true })
  t.strictSame([far.isServing, far.budgets], [true, []])
  await client.services.update('web', (spec) => ({ ...spec, availability: { minRunning: 1 } }))
  await eventually('the budget arrives', async () => far.budgets[0] === 1)
  far.exec = async () => 1
  await eventually('an unready task does not count', async () => !far.isServing)
  await client.services.remove('web')
  await eventually('the budget goes', async () => far.budgets.length === 0)
})

for (const stopped of ['leader', 'worker'])
  t.test(`an exec names a change of leader only if there was one: the ${stopped} stops`, async (t) => {
    const { client, managers, worker, far } = await setUp(t, { managers: stopped === 'leader' ? 3 : 1 })
    await client.services.create({ name: 'web', task }, { wait: true })
    far.exec = hang
    const ended = client.tasks.exec('web', ['dump']).then(String, String)
    await pass(1_000)
    const { leader } = await client.clusterStatus()
    await (stopped === 'worker' ? worker : managers.find(({ peer }) => peer.id === leader))?.stop()
    t.equal((await ended).includes('a change of leader interrupted the exec'), stopped === 'leader', await ended)
  })

t.test('a running exec fails when its access key is revoked', async (t) => {
  const { client, far } = await setUp(t)
  await client.services.create({ name: 'web', task }, { wait: true })
  const holder = await connect((await client.access.create({ name: 'ci', role: 'deployer' })).key)
  t.teardown(() => holder[Symbol.asyncDispose]())
  far.exec = hang
  const ended = holder.tasks.exec('web', ['dump']).catch((error: unknown) => error)
  await pass(1_000)
  await client.access.revoke('ci')
  t.match(await ended, { code: 'ERR_SKEIN_BAD_ACCESS_KEY' })
})
