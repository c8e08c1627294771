import { once } from 'node:events'
import t from 'tap'
import { pause } from '../../lib/base/pause.js'
import { inlineDriver } from '../../lib/index.js'
import { clock, eventually, pass, startPeer, type Teardown } from './support.js'

interface Context {
  readonly signal: AbortSignal
}

const job = { mode: 'replicated-job', restart_policy: { condition: 'none' } }

/** Like most tools, this migration fails if the database is newer than its files. */
async function startShop(t: Teardown, takesMs = 100) {
  const [log, serving] = [[] as string[], new Set<number>()]
  let schema = 0
  const migrate = async (version: number, { signal }: Context): Promise<void> => {
    if (schema > version) throw new Error('unknown migration')
    await pause(clock, version === 2 ? takesMs : 100, signal)
    log.push(`${version} ${signal.aborted ? 'killed' : 'done'}`)
    schema = version
  }
  const serve = async (version: number, { signal }: Context): Promise<void> => {
    serving.add(version)
    await once(signal, 'abort')
    serving.delete(version)
  }
  const functions = [1, 2, 3].flatMap((version) => [
    [`migrate${version}`, (context: Context) => migrate(version, context)] as const,
    [`serve${version}`, (context: Context) => serve(version, context)] as const,
  ])
  const peer = await startPeer(t, { drivers: [inlineDriver({ functions: Object.fromEntries(functions) })] })
  const deploy = (version: number, settings: object, o = {}) => {
    const depends_on = { migrate: { condition: 'service_completed_successfully' } }
    const services = {
      migrate: { 'x-skein-driver': 'inline', command: `migrate${version}`, deploy: settings },
      web: { 'x-skein-driver': 'inline', command: `serve${version}`, depends_on },
    }
    return peer.stacks.deploy({ name: 'shop', text: JSON.stringify({ services }) }, o)
  }
  return { peer, deploy, log, serving }
}

t.test('a rollback reports a failed rerun, and restores the services', async (t) => {
  const { peer, deploy, serving } = await startShop(t)
  for (const version of [1, 2]) await deploy(version, job)
  await t.rejects(peer.stacks.rollback('shop'), { message: /unknown migration/ })
  t.strictSame([...serving], [1])
  await deploy(3, job)
  t.equal((await peer.stacks.planRollback('shop')).rollbackTo, 3, 'the next rollback does not return to the bad release')
  await t.rejects(deploy(2, job), { message: /unknown migration/ })
  t.strictSame([...serving], [3], 'in a deploy, a failed migration still holds the services back')
})

t.test('a rerun that is retried without limit holds a rollback only until its deadline', async (t) => {
  const { peer, deploy, serving } = await startShop(t)
  for (const version of [1, 2]) await deploy(version, { ...job, restart_policy: { max_attempts: 0 } })
  await peer.stacks.rollback('shop', { wait: false })
  await pass(75_000)
  t.strictSame([...serving], [1])
})

t.test('a rollback skips a job that opts out, but lets its running migration finish', async (t) => {
  for (const wait of [true, false]) {
    const { peer, deploy, log, serving } = await startShop(t, 10_000)
    await deploy(1, job)
    await deploy(2, { ...job, 'x-skein-skip-on-rollback': true }, { wait })
    await pass(1_000)
    t.match(await peer.stacks.rollback('shop'), { converged: true })
    t.strictSame([log, [...serving]], [['1 done', '2 done'], [1]])
    await deploy(3, job)
    t.equal(log.at(-1), '3 done')
  }
})

for (const [kind, settings] of Object.entries({ job, 'one-shot service': {} }))
  t.test(`a second deploy waits for a running ${kind}, for at most progressDeadlineMs`, async (t) => {
    for (const [takesMs, end] of [
      [20_000, '2 done'],
      [600_000, '2 killed'],
    ] as const) {
      const { peer, deploy, log, serving } = await startShop(t, takesMs)
      await deploy(1, settings)
      await deploy(2, settings, { wait: false })
      await pass(1_000)
      await deploy(3, settings, { wait: false })
      t.match((await peer.services.get('shop_migrate')).why, /waits for its previous run/, 'a detached deploy returns meanwhile')
      await pass(Math.min(takesMs, 60_000))
      await eventually('the third version serves', async () => serving.has(3))
      t.strictSame(log, ['1 done', end, '3 done'])
      if (settings === job)
        t.equal((await peer.services.get('shop_migrate')).job?.runs?.[1]?.state, end === '2 done' ? 'succeeded' : 'stopped')
    }
  })
