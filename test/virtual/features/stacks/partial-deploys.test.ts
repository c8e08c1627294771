/**
 * Tests deploys of only some of a stack's services (a "selection"), and removals that keep the stack's history, as
 * `skein compose down` does. A release is one deploy in that history. Tasks are functions named after service and version, such
 * as `db1`. `pass(ms)` advances virtual time.
 */
import { once } from 'node:events'
import t from 'tap'
import { inlineDriver } from '../../../../lib/index.js'
import { inline, releaseOutcomesOf, resultCodeOf, shopOf, startShop } from '../../migrating-shop.js'
import { eventually, pass, startPeer, type Teardown } from '../../support.js'

async function setUp(t: Teardown) {
  const started: string[] = []
  const serve =
    (name: string) =>
    async ({ signal }: { signal: AbortSignal }) => {
      started.push(name)
      await once(signal, 'abort')
    }
  const names = ['db1', 'db2', 'web1', 'web2', 'tool1']
  const functions = {
    ...Object.fromEntries(names.map((name) => [name, serve(name)])),
    crash: () => Promise.reject(new Error('no')),
  }
  const peer = await startPeer(t, { drivers: [inlineDriver({ functions })] })
  const commands = async () => (await peer.stacks.get('shop')).services.map(({ spec }) => spec.task.command?.join()).join()
  return { peer, stacks: peer.stacks, started, commands }
}

/**
 * A stack in which `web` depends on `db`, with these commands. `more` extends those two or adds services, and `top` adds
 * top-level sections.
 */
function filesOf(db: string, web: string, more: { db?: object; web?: object; [other: string]: unknown } = {}, top = {}) {
  const services = { ...more, db: inline(db, more.db), web: inline(web, { depends_on: ['db'], ...more.web }) }
  return { name: 'shop', text: JSON.stringify({ services, ...top }) }
}

t.test('a selection includes its dependencies and profiles, and leaves the other services alone', async (t) => {
  const { stacks, started, commands } = await setUp(t)
  const tool = inline('tool1', { profiles: ['tools'] })
  t.match(await stacks.deploy(filesOf('db1', 'web1', { tool }), { services: ['db'] }), { created: ['shop_db'], converged: true })
  await stacks.deploy(filesOf('db1', 'web1', { tool }), { services: ['shop_web', 'tool'] })
  await stacks.deploy(filesOf('db2', 'web2', { tool }), { services: ['web'], dependencies: false, prune: true })
  t.equal(await commands(), 'db1,tool1,web2')
  t.match((await stacks.history('shop')).items[0], { selection: ['shop_web'], outcome: 'succeeded', services: { length: 3 } })
  t.match(await stacks.deploy(filesOf('db2', 'web2'), { services: ['db'], prune: true }), { removed: ['shop_tool'] })
  t.strictSame(started.toSorted(), ['db1', 'db2', 'tool1', 'web1', 'web2'])
  await stacks.rollback('shop')
  t.equal(await commands(), 'db1,tool1,web2')
  await t.rejects(stacks.deploy(filesOf('db1', 'web1'), { services: ['wbe'] }), /no service "wbe"; it has/)
  await t.rejects(
    stacks.deploy(filesOf('db1', 'web1'), { services: ['db'], mode: 'compose' }),
    /shop_web would stay in the other mode/,
  )
  await t.rejects(stacks.deploy(filesOf('db1', 'web1'), { services: [] }), { code: 'ERR_SKEIN_INVALID_OPTION' })
})

t.test('a service without its dependencies starts, and is not restarted when they come', async (t) => {
  const { stacks, started } = await setUp(t)
  await stacks.deploy(filesOf('db1', 'web1'), { services: ['web'], dependencies: false })
  await stacks.deploy(filesOf('db1', 'web1'))
  t.strictSame(started, ['web1', 'db1'])
})

t.test('a plan names the services that the files no longer list, but not those outside its selection', async (t) => {
  const { stacks } = await setUp(t)
  await stacks.deploy(filesOf('db1', 'web1', { tool: inline('tool1') }))
  const notesOf = async (o: object) => {
    const messages: string[] = []
    await stacks.plan(filesOf('db1', 'web1'), {
      ...o,
      onProgress: (event) => void (event.type === 'note' && messages.push(event.text)),
    })
    return messages.filter((text) => text.includes('not in the files'))
  }
  t.match(await notesOf({ services: ['db'] }), [/^shop_tool: not in the files, and kept; --prune/])
  t.strictSame(await notesOf({ prune: true }), [])
})

t.test('recreate replaces the named tasks once', async (t) => {
  const { stacks, started } = await setUp(t)
  await stacks.deploy(filesOf('db1', 'web1'))
  t.match(await stacks.deploy(filesOf('db1', 'web1'), { services: ['web'], recreate: true }), { recreated: ['shop_web'] })
  t.match(await stacks.deploy(filesOf('db1', 'web2'), { recreate: true }), { recreated: ['shop_db'], converged: true })
  t.strictSame(started, ['db1', 'web1', 'web1', 'web2', 'db1'])
})

t.test('a partial deploy succeeds although another service has failed, but a rollback skips that release', async (t) => {
  const { peer, stacks, commands } = await setUp(t)
  const once = { deploy: { restart_policy: { condition: 'none' }, update_config: { failure_action: 'pause' } } }
  await stacks.deploy(filesOf('db1', 'web1', { web: once }))
  await t.rejects(stacks.deploy(filesOf('db1', 'crash', { web: once })))
  await stacks.deploy(filesOf('db2', 'crash', { web: once }), { services: ['db'], wait: false })
  await pass(60_000)
  t.strictSame(await releaseOutcomesOf(peer), ['succeeded', 'failed', 'succeeded'])
  await stacks.deploy(filesOf('db2', 'web2', { web: once }))
  t.match(await stacks.rollback('shop'), { rollbackTo: 1 })
  t.equal(await commands(), 'db1,web1')
})

t.test('services outside the selection keep the old value of a secret', async (t) => {
  const { peer, stacks } = await setUp(t)
  const idle = { 'x-skein-driver': 'process', secrets: ['key'], deploy: { replicas: 0 } }
  const files = filesOf('db1', 'web1', { db: idle, web: idle }, { secrets: { key: { environment: 'KEY' } } })
  await stacks.deploy({ ...files, env: { KEY: 'a' } })
  const next = { ...files, env: { KEY: 'b' } }
  await stacks.deploy(next, { services: ['db'] })
  t.match((await peer.services.get('shop_web')).spec.task.secrets, [{ secret: 'shop_key' }])
  t.strictSame((await stacks.get('shop')).secrets.map(({ name }) => name).sort(), ['shop_key', 'shop_key-2'])
})

t.test('a partial deploy is refused during a migration, and a removal discards the updates that wait for it', async (t) => {
  const { peer, deploy, serving, log } = await startShop(t, 60_000)
  await deploy(1)
  const second = resultCodeOf(deploy(2))
  await pass(5_000)
  await t.rejects(peer.stacks.deploy(shopOf(1), { services: ['web'], dependencies: false }), /release 2 of shop is in progress/)
  await peer.stacks.remove('shop', { services: ['web'] })
  t.not(await second, 'succeeds')
  await eventually('the migration ends', async () => log.includes('2 done'))
  await pass(30_000)
  t.strictSame([...serving], [])
  t.match((await peer.services.get('shop_report')).spec.task.command, ['report1'])
})

t.test('a removal can keep the history and the mode, and retrying it does not undo a later deploy', async (t) => {
  const { peer, stacks, commands } = await setUp(t)
  await stacks.deploy(filesOf('db1', 'web1'), { mode: 'compose' })
  t.match(await stacks.remove('shop', { keepHistory: true, requestId: 'down' }), { removed: ['shop_web', 'shop_db'] })
  t.strictSame([(await stacks.list()).items, await releaseOutcomesOf(peer)], [[], ['succeeded']])
  t.match(await stacks.plan(filesOf('db2', 'web2')), { mode: 'compose' })
  await stacks.deploy(filesOf('db2', 'web2'))
  t.match(await stacks.remove('shop', { keepHistory: true, requestId: 'down' }), { removed: { length: 0 } })
  await stacks.rollback('shop')
  t.equal(await commands(), 'db1,web1')

  await t.rejects(stacks.remove('shop', { confirm: () => false }), { code: 'ERR_SKEIN_ABORTED' })
  await stacks.remove('shop', { keepSettings: true })
  await t.rejects(stacks.history('shop'), { code: 'ERR_SKEIN_NOT_FOUND' })
  t.match(await stacks.plan(filesOf('db1', 'web1')), { mode: 'compose' })
  await stacks.remove('shop')
  t.match(await stacks.plan(filesOf('db1', 'web1')), { mode: 'swarm' })
  await t.rejects(stacks.remove('shop'), { code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test('a rollback passes over a release that lacked services', async (t) => {
  const { stacks, commands } = await setUp(t)
  await stacks.deploy(filesOf('db1', 'web1'))
  await stacks.remove('shop', { keepHistory: true })
  await stacks.deploy(filesOf('db2', 'web2'), { services: ['db'] })
  await stacks.deploy(filesOf('db2', 'web2'))
  t.match(await stacks.rollback('shop'), { rollbackTo: 1 })
  t.equal(await commands(), 'db1,web1')
})

t.test('the images that stacks.pull records count towards the releaseBytes quota of a namespace', async (t) => {
  const { peer } = await setUp(t)
  await peer.namespaces.create({ name: 'team', quota: { releaseBytes: 1_000 } })
  const services = (count: number) =>
    Array.from({ length: count }, (_, at) => [`s${at}`, { image: `app@sha256:${'0'.repeat(64)}` }])
  const pull = (count: number) =>
    peer.namespace('team').stacks.pull({ name: 'shop', text: JSON.stringify({ services: Object.fromEntries(services(count)) }) })
  t.equal((await pull(2)).length, 2)
  await t.rejects(pull(50), { code: 'ERR_SKEIN_OVER_QUOTA' })
})
