/**
 * Tests stopping and starting stacks, and deploying to stopped ones, in virtual time (`pass`). A release is one deploy in the
 * stack's history.
 *
 * The task command `serve LABEL` runs until it is stopped, `work LABEL MS` runs for that time, and `crash LABEL` fails. `log`
 * records `+LABEL` (started), `-LABEL` (stopped) and `LABEL done`, and `takeEvents()` drains it. `changeLeader(ms)` restarts the
 * leader, and then waits that long.
 */
import t from 'tap'
import { depends_on as afterMigration, job, releaseOutcomesOf, resultCodeOf } from '../../migrating-shop.js'
import { serviceStoppedError, stackOf, startRecordingCluster, waiting } from '../../stopping.js'
import { eventually, pass } from '../../support.js'

const plain = (web = 'serve web', db = 'serve db', more = {}) =>
  stackOf({ db: { command: db }, web: { command: web, depends_on: ['db'] }, ...more })
/** A stack whose `web` starts only after the job `migrate` has completed. */
const migrating = (version: number, migration = `work m${version} 20000`, more = {}) =>
  stackOf({
    migrate: { command: migration, deploy: job },
    web: { command: `serve v${version}`, depends_on: afterMigration, ...more },
  })

t.test('a stack stops dependants first, starts dependencies first, and records no release for either', async (t) => {
  const { client, changeLeader, takeEvents } = await startRecordingCluster(t)
  const { stacks } = client
  await stacks.deploy(plain())
  takeEvents()
  await t.rejects(stacks.stop('shop', { services: ['db', 'nope'] }), { code: 'ERR_SKEIN_NOT_FOUND' })
  await t.rejects(stacks.stop('shop', { services: 'db' as never }), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.match(await stacks.stop('shop', { services: ['db'] }), { changed: ['shop_db'] })
  await changeLeader()
  t.strictSame(takeEvents(), ['-db'], 'the dependant keeps running')
  await stacks.start('shop', { services: ['shop_web'] })
  t.strictSame(takeEvents(), ['+db'])
  const [stop] = await Promise.all([stacks.stop('shop'), changeLeader()])
  t.strictSame(
    [stop.changed, takeEvents()],
    [
      ['shop_web', 'shop_db'],
      ['-web', '-db'],
    ],
  )
  t.strictSame((await stacks.stop('shop')).changed, [])
  await client.services.start('shop_web')
  await changeLeader()
  t.strictSame(takeEvents(), ['+db', '+web'])
  t.strictSame([(await stacks.start('shop')).changed, await releaseOutcomesOf(client)], [[], ['succeeded']])
})

t.test('a started service waits until its dependency runs', async (t) => {
  const { client, takeEvents } = await startRecordingCluster(t, 2)
  const db = { command: 'serve db', deploy: { placement: { constraints: ['node.name==w2'] } } }
  await client.stacks.deploy(plain(undefined, undefined, { db }))
  await client.stacks.stop('shop')
  await client.nodes.drain('w2', waiting)
  takeEvents()
  await client.stacks.start('shop', { wait: false })
  await pass(30_000)
  t.match([takeEvents().length, await client.services.get('shop_web')], [0, { why: /waits for shop_db/ }])
  await client.nodes.activate('w2')
  await client.stacks.start('shop')
  t.strictSame(takeEvents(), ['+db', '+web'])
})

t.test('a restart skips the jobs that it does not name, and starts what is stopped', async (t) => {
  const { client, takeEvents } = await startRecordingCluster(t)
  await client.stacks.deploy(migrating(1))
  await client.stacks.stop('shop')
  takeEvents()
  await client.stacks.restart('shop')
  await client.stacks.restart('shop')
  t.strictSame(takeEvents().sort(), ['+v1', '+v1', '-v1'])
  await client.stacks.restart('shop', { services: ['migrate'] })
  t.strictSame([takeEvents(), await releaseOutcomesOf(client)], [['+m1', 'm1 done'], ['succeeded']])
})

t.test('a deploy leaves an unchanged service stopped, and changes it or its dependants only with start', async (t) => {
  const { client, changeLeader, takeEvents } = await startRecordingCluster(t)
  const { stacks } = client
  const extra = { extra: { command: 'serve extra' } }
  await stacks.deploy(plain())
  await stacks.stop('shop', { services: ['db'] })
  await changeLeader()
  takeEvents()
  for (const source of [plain('serve web2'), plain(undefined, 'serve db2')]) {
    await t.rejects(stacks.plan(source), serviceStoppedError)
    await t.rejects(stacks.deploy(source), { ...serviceStoppedError, message: /add --start/ })
  }
  const notes: string[] = []
  const same = await stacks.deploy(plain(), { onProgress: (event) => event.type === 'note' && notes.push(event.text) })
  t.match([same, notes], [{ release: undefined, unchanged: ['shop_db', 'shop_web'] }, [/shop_db stays stopped/]])
  t.match(await stacks.deploy(plain(undefined, undefined, extra)), { converged: true, unchanged: ['shop_db', 'shop_web'] })
  await stacks.stop('shop', { services: ['extra'] })
  t.match(await stacks.deploy(plain(), { prune: true }), { removed: ['shop_extra'] })
  t.strictSame(takeEvents(), ['+extra', '-extra'])
  t.match(await stacks.plan(plain(), { start: true }), { hasChanges: true })
  t.match(await stacks.deploy(plain(), { start: true }), { converged: true, release: undefined })
  t.strictSame(takeEvents(), ['+db'])
  await stacks.stop('shop')
  takeEvents()
  await stacks.deploy(plain(undefined, 'serve db2'), { start: true })
  t.strictSame(takeEvents(), ['+db2', '+web'])
  await stacks.stop('shop')
  takeEvents()
  await t.rejects(stacks.rollback('shop'), serviceStoppedError)
  await stacks.rollback('shop', { start: true })
  t.strictSame(takeEvents(), ['+db', '+web'])
})

t.test('with start, the old version does not run while the new one waits', async (t) => {
  for (const wait of [true, false]) {
    const { client, changeLeader, takeEvents } = await startRecordingCluster(t)
    await client.stacks.deploy(migrating(1))
    await client.stacks.stop('shop')
    takeEvents()
    const deploy = client.stacks.deploy(migrating(2), { start: true, wait })
    await pass(2_000)
    await Promise.all([deploy, changeLeader(30_000)])
    t.strictSame(
      [takeEvents(), await releaseOutcomesOf(client)],
      [
        ['+m2', 'm2 done', '+v2'],
        ['succeeded', 'succeeded'],
      ],
    )
  }
})

t.test('with start, a failure follows the update policy', async (t) => {
  // Each row is: the failure action, the deploy's error, and how often the old version starts.
  for (const [failure_action, code, running] of [
    ['rollback', 'ERR_SKEIN_ROLLED_BACK', 1],
    ['pause', 'ERR_SKEIN_UPDATE_PAUSED', 0],
  ] as const) {
    const { client, takeEvents } = await startRecordingCluster(t)
    const shop = (command: string) => stackOf({ web: { command, deploy: { update_config: { failure_action } } } })
    await client.stacks.deploy(shop('serve v1'))
    await client.stacks.stop('shop')
    takeEvents()
    await t.rejects(client.stacks.deploy(shop('crash v2'), { start: true }), { code })
    await pass(10_000)
    t.equal(takeEvents().filter((entry) => entry === '+v1').length, running)
  }
})

t.test('a stop cancels a release, and discards the updates that wait for its migration', async (t) => {
  for (const isStoppedBefore of [false, true]) {
    const { client, changeLeader, takeEvents, log } = await startRecordingCluster(t)
    await client.stacks.deploy(migrating(1))
    if (isStoppedBefore) await client.stacks.stop('shop')
    const deploy = client.stacks.deploy(migrating(2), { start: true })
    const ended = t.rejects(deploy, { code: 'ERR_SKEIN_ABORTED', message: /cancelled, because shop_web was stopped/ })
    await eventually('the migration runs', async () => log.includes('+m2'))
    await client.stacks.stop('shop', { services: ['web'] })
    await ended
    takeEvents()
    await changeLeader(60_000)
    t.strictSame([takeEvents(), await releaseOutcomesOf(client)], [['m2 done'], ['succeeded', 'interrupted']])
    await client.stacks.start('shop')
    t.strictSame(takeEvents(), ['+v1'])
  }
})

t.test('a release that is stopped during its monitor period succeeds only after the stack starts again', async (t) => {
  const { client, changeLeader } = await startRecordingCluster(t)
  await client.stacks.deploy(plain())
  const ended = t.rejects(client.stacks.deploy(plain('serve web2')), serviceStoppedError)
  await pass(2_000)
  await client.stacks.stop('shop')
  await ended
  await changeLeader(60_000)
  t.not((await releaseOutcomesOf(client))[1], 'succeeded')
  await client.stacks.start('shop')
  await eventually('the release succeeds', async () => (await releaseOutcomesOf(client))[1] === 'succeeded')
})

t.test('a partial deploy with start leaves the other services stopped', async (t) => {
  const { client, changeLeader, takeEvents } = await startRecordingCluster(t)
  await client.stacks.deploy(plain())
  await client.stacks.stop('shop')
  takeEvents()
  await client.stacks.deploy(plain('serve web2', 'serve db2'), { start: true, services: ['db'] })
  await changeLeader()
  t.strictSame(takeEvents(), ['+db2'])
  await client.stacks.stop('shop')
  takeEvents()
  await client.stacks.deploy(plain(), { start: true, services: ['web'], dependencies: false })
  t.strictSame(takeEvents(), ['+web'])
})

t.test('a start brings the earlier version back and repeats neither a failed migration nor a hung one', async (t) => {
  const { client, takeEvents, log } = await startRecordingCluster(t)
  const { stacks } = client
  await stacks.deploy(migrating(1))
  await t.rejects(stacks.deploy(migrating(2, 'crash m2')))
  await stacks.stop('shop')
  takeEvents()
  await stacks.start('shop')
  await pass(30_000)
  t.strictSame(takeEvents(), ['+v1'])

  const ended = t.rejects(stacks.deploy(migrating(3, 'serve m3')), { code: 'ERR_SKEIN_ABORTED' })
  await eventually('the migration hangs', async () => log.includes('+m3'))
  await stacks.stop('shop')
  await ended
  takeEvents()
  await stacks.start('shop', { wait: false })
  await pass(5_000)
  t.strictSame(takeEvents().sort(), ['+v1'])
})

t.test('an unchanged service that a deploy starts waits for its new migration', async (t) => {
  const { client, takeEvents } = await startRecordingCluster(t)
  await client.stacks.deploy(migrating(1))
  await client.stacks.stop('shop')
  takeEvents()
  await client.stacks.deploy(migrating(1, 'work m2 20000'), { start: true })
  t.strictSame(takeEvents(), ['+m2', 'm2 done', '+v1'])
})

t.test("a stop names a service's one-off command, and the stack's removal ends it", async (t) => {
  const { client, takeEvents, log } = await startRecordingCluster(t)
  await client.stacks.deploy(plain())
  const follow = async () => {
    for await (const _ of client.services.run('shop_web', ['serve', 'console']));
  }
  const ended = resultCodeOf(follow())
  await eventually('it runs', async () => log.includes('+console'))
  const messages: string[] = []
  await client.stacks.stop('shop', { onProgress: (event) => void (event.type === 'warning' && messages.push(event.text)) })
  t.match(messages, [/shop_web-run-\w+ is a one-off command, and still runs/])
  takeEvents()
  t.match(await client.stacks.remove('shop'), { removed: ['shop_web', 'shop_db'], warnings: undefined })
  t.strictSame([takeEvents(), (await client.services.list()).items], [['-console'], []])
  t.equal(await ended, 'ERR_SKEIN_NOT_FOUND')
})
