/** What the agent makes of a driver's commands, and what the driver learns of `minRunning`. */
import { once } from 'node:events'
import t from 'tap'
import type { ExecOptions } from '../../lib/drivers/driver.js'
import { blamed } from '../../lib/drivers/probe-failure.js'
import { inlineDriver, type RuntimeDriver } from '../../lib/index.js'
import { eventually, pass, startCluster, startPeer, type Teardown } from './support.js'

type Exec = (options: ExecOptions) => Promise<number>
const hang: Exec = ({ signal }) => once(signal, 'abort').then(() => 1)
const failure =
  (words: string): Exec =>
  (options) =>
    Promise.reject(blamed(new Error(words), 'pod', options))
const check = { command: ['true'], intervalMs: 500, timeoutMs: 500, retries: 1 }
const task = { driver: 'far', command: ['web'] }

async function setUp(t: Teardown, size = { managers: 1 }) {
  const { client, managers } = await startCluster(t, size)
  const inline = inlineDriver({ functions: { web: async ({ signal }) => void (await once(signal, 'abort')) } })
  const far = { exec: (async () => 0) as Exec, budgets: [] as number[], isServing: false }
  const driver: RuntimeDriver = {
    ...inline,
    name: 'far',
    abilities: ['exec'],
    setBudgets: (budgets) => (far.budgets = [...budgets.values()]),
    prepare: async (task, signal) =>
      Object.assign(await inline.prepare(task, signal), {
        exec: (_: unknown, options: ExecOptions) => far.exec(options),
        setServing: (isServing: boolean) => (far.isServing = isServing),
      }),
  }
  const worker = await startPeer(t, { name: 'w', join: await client.invite('worker'), drivers: [driver] })
  return { client, managers, worker, far }
}

t.test("a probe that does not reach its task has no result, and shows as the node's trouble", async (t) => {
  const { client, far } = await setUp(t)
  await client.services.create({ name: 'web', task: { ...task, health: check, ready: check } }, { wait: true })
  const why = async () => (await client.nodes.get('w')).why
  const outages: Record<string, Exec> = {
    'error dialing backend': failure('error dialing backend'),
    'cannot spawn': () => Promise.reject(new Error('cannot spawn', { cause: { code: 'EMFILE' } })),
    'the engine hangs': (options) => options.onDelay?.('the engine hangs') ?? hang(options),
  }
  for (const [words, exec] of Object.entries(outages)) {
    far.exec = exec
    await eventually('the node shows it', async () => (await why()) === `probes do not reach their tasks: ${words}`)
    t.hasStrict(await client.services.get('web'), { running: 1, ready: 1 }, words)
    await client.services.create({ name: 'other', task }, { wait: true })
    await client.services.remove('other')
    far.exec = async () => 0
    await eventually('the trouble ends', async () => !(await why()).includes('probes'))
  }
  t.equal((await client.tasks.list({ service: 'web' })).items.length, 1)
  for (const [words, exec] of Object.entries({ 'no answer': hang, OCI: failure('OCI runtime exec failed') })) {
    far.exec = exec
    await eventually('a fault of the task still fails it', async () =>
      (await client.tasks.list({ service: 'web' })).items.some((each) => each.observed === 'failed' && each.why.includes(words)),
    )
  }
})

t.test('a driver learns each change of minRunning, and which tasks count', async (t) => {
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
    t.equal((await ended).includes('a change of leader ended the exec'), stopped === 'leader', await ended)
  })
