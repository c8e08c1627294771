/**
 * Tests stopping a stack while its migration or pre-deploy task runs, in virtual time. The task command `serve LABEL` runs until
 * it is stopped, and `work LABEL MS` runs for that time. `log` records `+LABEL` (started), `-LABEL` (stopped) and `LABEL done`,
 * and `takeEvents()` drains it.
 */
import { once } from 'node:events'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { inlineDriver, restoreBackup, writeBackup } from '../../../../lib/index.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { depends_on, job, resultCodeOf } from '../../migrating-shop.js'
import { stackOf, startRecordingCluster } from '../../stopping.js'
import { clock, connect, eventually, freshDir, pass, startCluster, startPeer } from '../../support.js'

// Each row is: a name, the migration's `deploy` settings, and whether the deploy call waits. Through `depends_on`, `web` starts
// only after `migrate` has completed.
for (const [kind, deploy, wait] of [
  ['job', job, true],
  ['job of a detached deploy', job, false],
  ['service that does not restart', { restart_policy: { condition: 'none' } }, true],
] as const)
  t.test(`a stop says that it cancels a migration, and only a deploy repeats it: ${kind}`, async (t) => {
    const { client, takeEvents, log } = await startRecordingCluster(t)
    const { stacks, services } = client
    const shop = (version: number) =>
      stackOf({ migrate: { command: `work m${version} 3000`, deploy }, web: { command: `serve v${version}`, depends_on } })
    const messages: string[] = []
    const onWarning = (text: string): void => void (text.includes('does not repeat') && messages.push(text))
    await stacks.deploy(shop(1))
    const ended = resultCodeOf(stacks.deploy(shop(2), { wait }))
    await eventually('the migration runs', async () => log.includes('+m2'))
    await stacks.stop('shop', { onWarning })
    await ended
    t.match(messages.splice(0), [/shop_migrate .* cancelled by a stop; to run it, deploy again/])
    takeEvents()
    t.equal(await resultCodeOf(stacks.start('shop', { onWarning })), 'succeeds')
    t.equal((await services.get('shop_web')).running, 1, 'the start has waited for the earlier version')
    await pass(10_000)
    t.strictSame([takeEvents(), messages.length, (await services.get('shop_migrate')).cancelled], [['+v1'], 1, true])
    await stacks.deploy(shop(2))
    t.strictSame(takeEvents(), ['+m2', 'm2 done', '-v1', '+v2'])
    await stacks.stop('shop', { onWarning })
    t.equal(messages.length, 1, 'a completed migration is not cancelled')
  })

/** Stops the stack during the migration of a detached deploy, which has already written version 2 of the other services. */
async function stopDuringMigration(t: Test, othersOf: (version: number) => Parameters<typeof stackOf>[0]) {
  const cluster = await startRecordingCluster(t)
  const { stacks } = cluster.client
  const shop = (version: number) => stackOf({ migrate: { command: `work m${version} 3000`, deploy: job }, ...othersOf(version) })
  await stacks.deploy(shop(1))
  await stacks.deploy(shop(2), { wait: false })
  await eventually('the migration runs', async () => cluster.log.includes('+m2'))
  await stacks.stop('shop')
  cluster.takeEvents()
  return cluster
}

t.test('a start fails if a version that does not need the cancelled migration crashes', async (t) => {
  const optional = { migrate: { ...depends_on.migrate, required: false } }
  const { client } = await stopDuringMigration(t, (version) => ({
    web: { command: `serve v${version}`, depends_on },
    mail: { command: version === 1 ? 'serve mail' : 'crash mail', depends_on: optional },
  }))
  await t.rejects(client.stacks.start('shop'), { code: 'ERR_SKEIN_ROLLED_BACK', message: /shop_mail/ })
})

t.test('the start of one service after a cancelled migration waits for the earlier version, and warns', async (t) => {
  const { client, takeEvents } = await stopDuringMigration(t, (version) => ({
    web: { command: `serve v${version}`, depends_on },
    mail: { command: `serve mail${version}`, depends_on },
    proxy: { command: `serve proxy${version}`, depends_on: ['web'] },
  }))
  const warnings: string[] = []
  const started = client.services.start('shop_web', { wait: true, onWarning: (text) => void warnings.push(text) })
  t.equal(await resultCodeOf(started), 'succeeds')
  t.strictSame(takeEvents(), ['+v1'])
  t.match(warnings, [/shop_web starts without its update: .*cancelled by a stop/])
  const deps = fakeDeps({ env: { SKEIN_CONNECT: await client.invite('manager') }, clock, connect })
  t.equal(await run(deps, 'service start shop_mail shop_proxy'), 0)
  t.strictSame(takeEvents().sort(), ['+mail1', '+proxy1'])
  t.match(deps.err(), /shop_mail starts without its update/)
})

// A pre-deploy task is a command that must succeed before a service's new version starts. Each row is the update's failure
// action, and whether `stacks.start` comes before the next deploy.
for (const [failure_action, next] of [
  ['rollback', 'start'],
  ['pause', 'start'],
  ['rollback', 'deploy'],
] as const)
  t.test(`a stop says that it cancels a pre-deploy task, and only a deploy repeats it: ${failure_action}, ${next}`, async (t) => {
    const { client, takeEvents, log } = await startRecordingCluster(t)
    const { stacks } = client
    const deploy = { update_config: { failure_action } }
    const shop = (version: number) =>
      stackOf({
        web: { command: `serve v${version}`, deploy, 'x-skein-pre-deploy': { command: ['work', `m${version}`, '3000'] } },
      })
    const messages: string[] = []
    await stacks.deploy(shop(1))
    const ended = resultCodeOf(stacks.deploy(shop(2)))
    await eventually('the command runs', async () => log.includes('+m2'))
    await stacks.stop('shop', { onWarning: (text) => void messages.push(text) })
    await ended
    t.match(messages, [/shop_web .* the pre-deploy task was cancelled by a stop/])
    takeEvents()
    if (next === 'start') {
      t.equal(await resultCodeOf(stacks.start('shop')), 'succeeds')
      t.equal((await client.services.get('shop_web')).running, 1)
      await pass(10_000)
      t.strictSame(takeEvents(), ['+v1'])
    }
    await stacks.deploy(shop(2), { start: true })
    t.strictSame(
      takeEvents().filter((line) => !line.endsWith('v1')),
      ['+m2', 'm2 done', '+v2'],
    )
  })

t.test('a deploy that only starts the stack retries its cancelled first migration', async (t) => {
  const { client, log } = await startRecordingCluster(t)
  const migrate = { command: 'work m1 3000', deploy: { restart_policy: { condition: 'none' } } }
  const shop = stackOf({ migrate, web: { command: 'serve v1', depends_on } })
  await client.stacks.deploy(shop, { wait: false })
  await eventually('the migration runs', async () => log.includes('+m1'))
  await client.stacks.stop('shop')
  await t.rejects(client.stacks.start('shop'), /cancelled by a stop/)
  await client.stacks.stop('shop')
  await client.stacks.deploy(shop, { start: true })
  t.strictSame(log, ['+m1', '-m1', '+m1', 'm1 done', '+v1'])
})

t.test('a one-off command runs in the version that serves, until a canary is promoted', async (t) => {
  const { client } = await startRecordingCluster(t)
  const deploy = { replicas: 2, update_config: { 'x-skein-canary': { promote: 'manual' } } }
  const versionOfRun = async () => {
    const { id } = await client.services.run('shop_web', ['work', 'console', '1000'])
    return (await client.services.get(id)).spec.task.env?.V
  }
  for (const V of ['one', 'two'])
    await resultCodeOf(client.stacks.deploy(stackOf({ web: { command: 'serve v1', environment: { V }, deploy } })))
  await client.services.scale('shop_web', 3)
  t.equal(await versionOfRun(), 'one')
  await client.services.promoteRollout('shop_web')
  t.equal(await versionOfRun(), 'two')
})

t.test('a failed release succeeds after a retry, although its finished migration has no running task', async (t) => {
  const { client, log } = await startRecordingCluster(t)
  const { stacks } = client
  const migrate = { command: 'work m1 3000', deploy: { restart_policy: { condition: 'none' } } }
  const shop = (version: number) => stackOf({ migrate, web: { command: `serve v${version}`, depends_on } })
  const ended = resultCodeOf(stacks.deploy(shop(1)))
  await eventually('the migration runs', async () => log.includes('+m1'))
  await stacks.stop('shop')
  await ended
  await t.rejects(stacks.start('shop'), /cancelled by a stop/)
  await stacks.deploy(shop(1))
  await pass(10_000)
  t.equal((await stacks.history('shop')).items[0]?.outcome, 'succeeded')
  await stacks.deploy(shop(2))
  await stacks.rollback('shop')
  t.equal(log.at(-1), '+v1')
})

t.test('a migration runs again when its release is deployed after a rollback', async (t) => {
  const { client, takeEvents } = await startRecordingCluster(t)
  const deploy = { restart_policy: { condition: 'none' } }
  const shop = (version: number) =>
    stackOf({ migrate: { command: `work m${version} 3000`, deploy }, web: { command: `serve v${version}`, depends_on } })
  await client.stacks.deploy(shop(1))
  takeEvents()
  for (const round of ['first', 'second']) {
    await client.stacks.deploy(shop(2))
    t.strictSame(takeEvents(), ['+m2', 'm2 done', '-v1', '+v2'], `${round} deploy`)
    await client.stacks.rollback('shop')
    t.strictSame(takeEvents(), ['-v2', '+v1'], `${round} rollback`)
  }
})

t.test('a finished migration does not run again if its next version never started', async (t) => {
  const { client, takeEvents } = await startRecordingCluster(t)
  const deploy = { restart_policy: { condition: 'none' } }
  await client.stacks.deploy(stackOf({ migrate: { command: 'work m1 3000', deploy } }))
  const { spec } = await client.services.get('shop_migrate')
  await pass(10_000)
  takeEvents()
  await client.services.create({ name: 'db', task: spec.task, placement: { constraints: ['node.name==absent'] } })
  await client.services.update('shop_migrate', () => ({
    ...spec,
    task: { ...spec.task, command: ['work', 'm2', '3000'] },
    dependsOn: [{ service: 'db' }],
  }))
  await pass(5_000)
  await client.services.update('shop_migrate', () => spec)
  await pass(10_000)
  t.strictSame(takeEvents(), [])
})

function shopWithJob(version: number) {
  return stackOf({
    migrate: { command: `work m${version} 3000`, deploy: job },
    web: { command: `serve v${version}`, depends_on },
  })
}

t.test('a rollback to a release that was superseded during its migration restores its held services too', async (t) => {
  const { client, log } = await startRecordingCluster(t)
  await client.stacks.deploy(shopWithJob(1))
  const superseded = resultCodeOf(client.stacks.deploy(shopWithJob(2)))
  await eventually('the migration runs', async () => log.includes('+m2'))
  await Promise.all([client.stacks.deploy(shopWithJob(3)), superseded])
  await client.stacks.rollback('shop', { to: 2 })
  t.strictSame((await client.services.get('shop_web')).spec.task.command, ['serve', 'v2'])
})

t.test('a restore interrupts the release that was waiting for its migration', async (t) => {
  const { client, managers, log } = await startRecordingCluster(t)
  const [file, dir, passphrase] = [join(freshDir(t), 'backup'), freshDir(t), 'a long passphrase']
  await client.stacks.deploy(shopWithJob(1))
  const deployed = client.stacks.deploy(shopWithJob(2))
  await eventually('the migration runs', async () => log.includes('+m2'))
  await writeBackup(file, managers[0]!.peer.backup({ passphrase }))
  await deployed
  await restoreBackup(file, { dir, passphrase })
  const { stacks } = await startPeer(t, { dir })
  t.hasStrict((await stacks.history('shop')).items, [{ outcome: 'interrupted' }, { outcome: 'succeeded' }])
  await t.rejects(stacks.follow('shop', { deadlineMs: 10_000 }), /restored from a backup/)
})

t.test('a migration whose start hangs is a problem, and a restart ends it', async (t) => {
  const inline = inlineDriver({
    functions: { work: async () => {}, serve: async ({ signal }) => void (await once(signal, 'abort')) },
  })
  const driver: typeof inline = {
    ...inline,
    async prepare(task, ...rest) {
      const unit = await inline.prepare(task, ...rest)
      if (task.spec.command.includes('m2')) unit.start = () => new Promise(() => {})
      return unit
    },
  }
  const { client } = await startCluster(t, { workers: 1, options: { drivers: [driver] } })
  await client.stacks.deploy(shopWithJob(1))
  await t.rejects(client.stacks.deploy(shopWithJob(2), { deadlineMs: 90_000 }), { code: 'ERR_SKEIN_NOT_CONVERGED' })
  t.match(JSON.stringify(await client.problems()), /Migration shop_migrate is still starting/)
  await t.rejects(client.stacks.deploy(shopWithJob(3), { deadlineMs: 5_000 }), { code: 'ERR_SKEIN_NOT_CONVERGED' })
  await client.services.restart('shop_migrate')
  await t.resolves(client.stacks.follow('shop'))
})
