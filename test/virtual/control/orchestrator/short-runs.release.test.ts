/**
 * Tests deploys and rollbacks of services whose tasks are meant to exit. A "periodic" service runs again after a long restart
 * delay, and a one-shot service is never restarted. `pass(ms)` advances virtual time.
 */
import { once } from 'node:events'
import t from 'tap'
import { inlineDriver } from '../../../../lib/index.js'
import { isPeriodic, runsOnce } from '../../../../lib/model/tasks/short-runs.js'
import { eventually, pass, startPeer, type Teardown } from '../../support.js'

const monthly = { restart_policy: { delay: '720h' } }
const never = { restart_policy: { condition: 'none' } }

/**
 * `work` and `other` succeed after a second, and `fail` fails. `serve` runs until it is stopped, and then exits with 0. `runs`
 * records each start.
 */
async function setUp(t: Teardown, policy: object, others = {}) {
  const runs: string[] = []
  const functions = Object.fromEntries(
    ['work', 'other', 'fail', 'serve'].map((name) => [
      name,
      async ({ signal }: { readonly signal: AbortSignal }) => {
        runs.push(name)
        await (name === 'serve' ? once(signal, 'abort') : pass(1_000))
        if (name === 'fail') throw new Error('failed')
      },
    ]),
  )
  const peer = await startPeer(t, { drivers: [{ ...inlineDriver({ functions }), name: 'process' }] })
  const notes: string[] = []
  const deploy = (command: string, deploy = policy) =>
    peer.stacks.deploy(
      { name: 'app', text: JSON.stringify({ services: { a: { command, deploy }, ...others } }) },
      { onProgress: (event) => void (event.type === 'note' && notes.push(event.text)) },
    )
  return { peer, runs, notes, deploy }
}

for (const mode of ['replicated', 'global'])
  t.test(`a ${mode} periodic task completes its deploys, and runs once for each version`, async (t) => {
    const { peer, runs, deploy } = await setUp(t, { ...monthly, mode }, { b: { command: 'serve', depends_on: ['a'] } })
    for (const command of ['work', 'work', 'other', 'other']) t.match(await deploy(command), { converged: true })
    await peer.services.restart('app_b', { wait: true })
    t.same(runs, ['work', 'serve', 'other', 'serve'])
    await t.rejects(deploy('fail'), { code: 'ERR_SKEIN_ROLLED_BACK' })
  })

t.test('a deploy says once that it treats a service as periodic', async (t) => {
  const { notes, deploy } = await setUp(t, monthly, { b: { command: 'serve' } })
  for (const command of ['work', 'other']) await deploy(command)
  t.same(
    notes.flatMap((text) => text.match(/^.*as periodic/) ?? []),
    ['app_a: treated as periodic'],
  )
})

t.test('a periodic task runs again after its delay', async (t) => {
  const { runs, deploy } = await setUp(t, { restart_policy: { delay: '1m' } })
  await deploy('work')
  await pass(90_000)
  t.same(runs, ['work', 'work'])
})

t.test('a deploy does not converge if the task fails, or exits with only a short restart delay', async (t) => {
  await t.rejects((await setUp(t, monthly)).deploy('fail'), { code: 'ERR_SKEIN_NOT_CONVERGED' })
  await t.rejects((await setUp(t, { restart_policy: { delay: '30s' } })).deploy('work'), { code: 'ERR_SKEIN_NOT_CONVERGED' })
})

t.test('a server whose update exits with 0 is rolled back, unless the update sets the period', async (t) => {
  const { deploy } = await setUp(t, { restart_policy: { delay: '2m' } })
  await deploy('serve')
  await t.rejects(deploy('other'), { code: 'ERR_SKEIN_ROLLED_BACK', message: /with a different restart delay/ })
  await t.rejects(deploy('other'), { code: 'ERR_SKEIN_ROLLED_BACK' })
  t.match(await deploy('work', monthly), { converged: true })
})

t.test('a service with a port or a route is never periodic or one-shot', async (t) => {
  const spec = { name: 'a', task: { command: ['a'] }, restart: { delayMs: 86_400_000 } }
  for (const more of [{ ports: ['80:80'] }, { routes: [{ host: 'a.test', port: 80 }] }])
    t.same([isPeriodic({ ...spec, ...more }), runsOnce({ ...spec, ...more, restart: { when: 'none' } })], [false, false])
})

t.test('an automatic rollback does not rerun a finished service, and a restart does', async (t) => {
  const { peer, runs, deploy } = await setUp(t, never)
  await deploy('work')
  // More failures than the task history holds.
  const failures = Array.from({ length: 7 }, () => 'fail')
  for (const command of failures) await t.rejects(deploy(command), { code: 'ERR_SKEIN_ROLLED_BACK' })
  t.match(await deploy('work'), { converged: true })
  t.same(runs, ['work', ...failures])
  await peer.services.restart('app_a', { wait: true })
  await deploy('other')
  await deploy('work')
  t.same(runs.slice(1 + failures.length), ['work', 'other', 'work'])
})

for (const second of ['other', 'serve'])
  for (const of of ['service', 'stack'])
    t.test(`a ${of} rollback from "${second}" does not rerun a finished service`, async (t) => {
      const { peer, runs, deploy } = await setUp(t, { ...never, update_config: { order: 'start-first' } })
      await deploy('work')
      await deploy(second)
      await (of === 'stack' ? peer.stacks.rollback('app') : peer.services.rollback('app_a', { wait: true }))
      await pass(20_000)
      t.same(runs, ['work', second])
      t.match(await peer.services.get('app_a'), { running: 0, completed: 1, spec: { task: { command: ['work'] } } })
    })

t.test('a rollback restarts a server that exited with 0 because it was stopped', async (t) => {
  const { peer, runs, deploy } = await setUp(t, never)
  await deploy('serve')
  await t.rejects(deploy('fail'), { code: 'ERR_SKEIN_ROLLED_BACK' })
  await eventually('it runs', async () => (await peer.services.get('app_a')).running === 1)
  t.same(runs, ['serve', 'fail', 'serve'])
})

const skipped = /app_a does not run again.*skein service restart app_a/

for (const wait of [true, false])
  for (const of of ['service', 'stack'])
    t.test(`a ${of} rollback warns that the newer version's output stays, with wait: ${wait}`, async (t) => {
      const { peer, runs, deploy } = await setUp(t, never)
      for (const command of ['work', 'other']) await deploy(command)
      const warnings: string[] = []
      const o = { wait, onWarning: (text: string) => void warnings.push(text) }
      await (of === 'stack' ? peer.stacks.rollback('app', o) : peer.services.rollback('app_a', o))
      t.equal(warnings.filter((text) => skipped.test(text)).length, 1)
      await pass(10_000)
      t.match((await peer.services.get('app_a')).rollout?.reason, skipped)
      const { rollout } = await peer.services.restart('app_a', { wait: true })
      t.strictSame([runs, rollout?.isRunSkipped], [['work', 'other', 'work'], undefined])
    })

t.test("an automatic rollback says that the failed version's output stays", async (t) => {
  const { deploy } = await setUp(t, never)
  await deploy('work')
  await t.rejects(deploy('fail'), { code: 'ERR_SKEIN_ROLLED_BACK', message: skipped })
})
