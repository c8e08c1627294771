/**
 * Tests a stack's history and rollbacks. Each deploy that changes something is recorded as a numbered "release". A changed secret
 * is stored as a new generation, such as `shop_key-2`. The peer runs in virtual time, and its tasks are functions.
 */
import { once } from 'node:events'
import t from 'tap'
import { type Cluster, inlineDriver, type StackRelease } from '../../../../lib/index.js'
import { releasesRetained } from '../../../../lib/model/stacks/release.js'
import { eventually, pass, startPeer } from '../../support.js'

function driversCounting(runs: string[] = []) {
  const functions = {
    async serve({ signal }: { readonly signal: AbortSignal }) {
      if (!signal.aborted) await once(signal, 'abort')
    },
    crash: () => Promise.reject(new Error('no database')),
    migrate: async () => void runs.push('migrate'),
  }
  return [inlineDriver({ functions })]
}

/** One service as YAML. `more` adds service keys, and `deploy` adds keys to its `deploy:` section. */
const service = (more = '', command = 'serve', deploy = ''): string =>
  `{x-skein-driver: inline, command: ${command}, deploy: {update_config: {monitor: 100ms, failure_action: rollback}, ${deploy}}, ${more}}`
/** The stack `shop` with these services. `key` is the content of its secret, if it has one. */
const stackOf = (services: Readonly<Record<string, string>>, key?: string) => ({
  name: 'shop',
  text: `services: {${Object.entries(services).map(([name, text]) => `${name}: ${text}`)}}\n${key ? 'secrets: {key: {file: key}}' : ''}`,
  files: { key: key ?? '' },
})
const web = (tag: number | string, more = ''): string => service(`environment: {TAG: v${tag}}, ${more}`)
/** The history of the stack `shop`, newest first, with one line for each release. */
const historyLines = async ({ stacks }: Cluster): Promise<readonly string[]> =>
  (await stacks.history('shop')).items.map(
    ({ number, outcome, changes }: StackRelease) =>
      `${number} ${outcome}: ${changes.map((each) => `${each.action} ${each.name}`).join(', ')}`,
  )
const tagOf = async ({ services }: Cluster): Promise<string | undefined> => (await services.get('shop_web')).spec.task.env?.TAG

t.test('a rollback brings back a whole release, and passes over one that failed', async (t) => {
  const runs: string[] = []
  const peer = await startPeer(t, { drivers: driversCounting(runs) })
  await peer.namespaces.create({ name: 'team', allow: ['process'] })
  // Advance the clock. Otherwise the release would list the namespace's network as its own change, because both date from the
  // same millisecond.
  await pass(1)
  const cluster = peer.namespace('team')
  const { stacks, services, secrets } = cluster
  const more = 'secrets: [key], x-skein-pre-deploy: {command: migrate}'
  const first = stackOf({ web: web(1, more), old: service() }, 'one')
  t.match(await stacks.deploy(first), { release: 1 })
  t.notOk('release' in (await stacks.deploy(first)), 'no change, no release')
  await t.rejects(stacks.rollback('shop'), { code: 'ERR_SKEIN_PRECONDITION', message: /no earlier release/ })
  await services.scale('shop_web', 2)
  await stacks.deploy(stackOf({ web: web(2, more), added: service('', 'serve', 'replicas: 0') }, 'two'), { prune: true })

  const plan = await stacks.planRollback('shop')
  t.match(plan, { rollbackTo: 1, create: [{ name: 'shop_old' }], remove: [{ name: 'shop_added' }] })
  t.match(await stacks.rollback('shop', { ifVersion: plan.version }), { release: 3, rollbackTo: 1, converged: true })
  const { spec } = await services.get('shop_web')
  t.match(
    spec,
    { mode: { replicas: 2 }, task: { env: { TAG: 'v1' }, secrets: [{ secret: 'shop_key' }] } },
    'a scale by hand stays',
  )
  t.ok(await secrets.matches('shop_key', 'one'))
  t.equal(runs.length, 2, 'the rollback ran no pre-deploy command')

  await t.rejects(stacks.deploy(stackOf({ web: service('', 'crash') })), { code: 'ERR_SKEIN_ROLLED_BACK' })
  await stacks.deploy(stackOf({ web: web(5) }))
  t.match(await stacks.planRollback('shop'), { rollbackTo: 3 })
  t.strictSame(await historyLines(cluster), [
    '5 succeeded: update shop_web',
    '4 failed: update shop_web',
    '3 succeeded: remove shop_added, create shop_old, update shop_web',
    '2 succeeded: create shop_key-2, create shop_added, remove shop_old, update shop_web',
    '1 succeeded: create shop_key, create shop_old, create shop_web',
  ])
  const history = await stacks.history('shop')
  t.match(history.items[0], { namespace: 'team', by: peer.name })
  t.notMatch(JSON.stringify(history), /TAG/)
  await t.rejects(peer.stacks.history('shop'), { code: 'ERR_SKEIN_NOT_FOUND' })
  await t.rejects(stacks.rollback('shop', { to: 9 }), { code: 'ERR_SKEIN_INVALID_OPTION', message: /\(1, 2, 3, 4, 5\), got 9/ })
  await secrets.remove('shop_key-2')
  await t.rejects(stacks.rollback('shop', { to: 2 }), { code: 'ERR_SKEIN_NOT_FOUND', message: /shop_key-2.*nothing was changed/ })
  await stacks.remove('shop')
  await t.rejects(stacks.history('shop'), { code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test('the history is bounded, and keeps the last success with its secret', async (t) => {
  const peer = await startPeer(t, { drivers: driversCounting() })
  const { stacks } = peer
  const idle = (tag: number) =>
    stackOf({ web: service(`environment: {TAG: v${tag}}, secrets: [key]`, 'serve', 'replicas: 0') }, `key ${tag}`)
  for (const tag of [1, 2]) await stacks.deploy(idle(tag))
  for (let tag = 3; tag < releasesRetained + 5; tag++) {
    const stop = new AbortController()
    const onProgress = ({ type }: { readonly type: string }): void => void (type === 'change' && stop.abort())
    await t.rejects(stacks.deploy(idle(tag), { signal: stop.signal, onProgress }), { code: 'ERR_SKEIN_ABORTED' })
  }
  await stacks.deploy(idle(99))
  const retained = await historyLines(peer)
  t.match([retained.length, retained[1], retained.at(-1)], [releasesRetained + 1, /interrupted/, /^2 succeeded/])
  await stacks.rollback('shop')
  t.equal(await tagOf(peer), 'v2')
  t.ok(await peer.secrets.matches('shop_key-2', 'key 2'))

  await peer.services.remove('shop_web')
  for (const { id } of (await peer.secrets.list()).items) await peer.secrets.remove(id)
  await stacks.remove('shop')
  await t.rejects(stacks.history('shop'), { code: 'ERR_SKEIN_NOT_FOUND' }, 'a history alone can be removed')
})

t.test('old releases are deleted to stay within the quota, and a deploy is refused only when none can be deleted', async (t) => {
  const peer = await startPeer(t, { drivers: driversCounting() })
  await peer.namespaces.create({ name: 'team', allow: ['process'], quota: { releaseBytes: 20_000 } })
  const cluster = peer.namespace('team')
  const padded = (tag: number) =>
    stackOf({ web: service(`environment: {PAD: ${'x'.repeat(4_000)}${tag}}`, 'serve', 'replicas: 0') })
  for (let tag = 1; tag <= 5; tag++) await cluster.stacks.deploy(padded(tag))
  t.match(await historyLines(cluster), { length: 3, 0: /^5 succeeded/ })
  await cluster.stacks.deploy({ ...padded(1), name: 'blog' })
  for (const wait of [true, false])
    await t.rejects(cluster.stacks.deploy({ ...padded(1), name: 'wiki' }, { wait }), {
      code: 'ERR_SKEIN_OVER_QUOTA',
      message: /releaseBytes/,
    })
  await t.rejects(cluster.services.get('wiki_web'), { code: 'ERR_SKEIN_NOT_FOUND' }, 'nothing was written')

  for (const { id } of (await cluster.services.list()).items) await cluster.services.remove(id)
  await peer.namespaces.remove('team')
  await peer.namespaces.create({ name: 'team', allow: ['process'] })
  await t.rejects(cluster.stacks.history('shop'), { code: 'ERR_SKEIN_NOT_FOUND' }, 'a namesake inherits no history')
})

t.test('the outcome of a detached deploy is recorded, and an existing stack without a history is adopted', async (t) => {
  const peer = await startPeer(t, { drivers: driversCounting() })
  const task = { driver: 'inline', command: ['serve'], env: { TAG: 'v0' } }
  await peer.services.create({ name: 'shop_web', labels: { 'com.docker.stack.namespace': 'shop' }, task }, { wait: true })
  t.strictSame(await historyLines(peer), [])
  const awaitOutcome = (outcome: string) =>
    eventually(outcome, async () => (await historyLines(peer))[0]?.includes(outcome) === true)
  await peer.stacks.deploy(stackOf({ web: web(1) }), { wait: false })
  await awaitOutcome('2 succeeded')
  await peer.stacks.deploy(stackOf({ web: service('', 'crash') }), { wait: false })
  await awaitOutcome('3 failed')
  t.match(await peer.stacks.rollback('shop'), { rollbackTo: 2, release: 4 })
  // `isFound` marks the release that records the stack as it was before its first deploy.
  t.match((await peer.stacks.history('shop')).items.at(-1), { number: 1, isFound: true, outcome: 'succeeded' })
  await peer.stacks.rollback('shop', { to: 1 })
  t.equal(await tagOf(peer), 'v0')
})

t.test('deploys of one stack write in turn, and an overtaken deploy prunes nothing', async (t) => {
  const peer = await startPeer(t, { drivers: driversCounting() })
  const { stacks } = peer
  const idle = (tag: string): string => service(`environment: {TAG: ${tag}}`, 'serve', 'replicas: 0')
  const results = await Promise.all(
    ['a', 'b', 'c'].map((tag) => stacks.deploy(stackOf({ web: idle(tag), db: idle(tag) }), { wait: false })),
  )
  const numbers = results.map(({ release }) => release)
  t.strictSame(numbers.toSorted(), [1, 2, 3])
  const tags = (await stacks.get('shop')).services.map(({ spec }) => spec.task.env?.TAG)
  t.strictSame(tags, Array(2).fill('abc'[numbers.indexOf(3)]))

  let later: Promise<unknown> | undefined
  const onProgress = ({ type }: { readonly type: string }): void => {
    if (type === 'waiting') later ??= stacks.deploy(stackOf({ db: idle('wanted') }))
  }
  await t.rejects(stacks.deploy(stackOf({ fresh: service() }), { prune: true, onProgress }), {
    code: 'ERR_SKEIN_VERSION_CONFLICT',
    message: /deployed again, as release 5/,
  })
  await later
  t.equal((await stacks.get('shop')).services.length, 3)
})

t.test('a confirmed deploy is refused after an earlier deploy has written, but one with --yes wins', async (t) => {
  const peer = await startPeer(t, { drivers: driversCounting() })
  // Two deploys make their plans, and the later one is confirmed only after the earlier one has finished. `acceptsAny` is what
  // --yes sets.
  const race = async (tag: string, o: { readonly acceptsAny?: boolean }): Promise<void> => {
    let later: Promise<unknown> | undefined
    const earlier = peer.stacks.deploy(stackOf({ web: web(`${tag}-earlier`) }), {
      confirm: () =>
        new Promise((resolve) => {
          const confirm = (): Promise<boolean> => {
            resolve(true)
            return earlier.then(() => true)
          }
          later = peer.stacks.deploy(stackOf({ web: web(tag) }), { ...o, confirm })
        }),
    })
    await earlier
    await later
  }
  await t.rejects(race('1', {}), { code: 'ERR_SKEIN_VERSION_CONFLICT' })
  await race('2', { acceptsAny: true })
  t.equal(await tagOf(peer), 'v2')
})

t.test('an external secret follows the stack that owns it, also in a rollback', async (t) => {
  const { stacks, services, secrets } = await startPeer(t, { drivers: driversCounting() })
  const user = web(1, 'secrets: [key]')
  const blog = { name: 'blog', text: `services: {web: ${user}}\nsecrets: {key: {external: true, name: shop_key}}` }
  const usedAfter = async (change: Promise<unknown>) => {
    await change
    return (await services.get('blog_web')).spec.task.secrets
  }
  const [first, second] = ['shop_key', 'shop_key-2'].map((secret) => [{ secret, target: 'key' }])
  await stacks.deploy(stackOf({ web: user }, 'one'))
  await stacks.deploy(blog)
  const events: unknown[] = []
  await stacks.deploy(stackOf({ web: user }, 'two'), { onProgress: (event) => void events.push(event) })
  t.match(JSON.stringify(events), /shop_key has been replaced, but these services keep it: blog_web; .* to shop_key-2/)
  t.same(await usedAfter(stacks.deploy(blog)), second)
  t.same(await usedAfter(stacks.rollback('blog')), second)
  await t.rejects(services.rollback('blog_web'), { code: 'ERR_SKEIN_PRECONDITION' }, 'its versions differ in nothing else')
  await stacks.rollback('shop')
  t.same(await usedAfter(stacks.deploy(blog)), first, 'the owner has gone back too')
  await stacks.rollback('shop', { to: 2 })
  await stacks.remove('blog')
  await secrets.remove('shop_key')
  t.same(await usedAfter(stacks.deploy(blog)), second, 'the first generation need not exist')
})

t.test('a removal leaves the secret that another stack uses, and removes the rest', async (t) => {
  const { stacks } = await startPeer(t, { drivers: driversCounting() })
  const services = `services: {web: ${web(1, 'secrets: [key]')}}`
  await stacks.deploy({ name: 'shop', text: `${services}\nsecrets: {key: {content: a}}\nconfigs: {motd: {content: b}}` })
  await stacks.deploy({ name: 'blog', text: `${services}\nsecrets: {key: {external: true, name: shop_key}}` })
  const events: unknown[] = []
  t.match(await stacks.remove('shop', { onProgress: (event) => void events.push(event) }), { configsRemoved: ['shop_motd'] })
  t.match(JSON.stringify(events), /secret shop_key stays: .* used by blog_web/)
  t.match(await stacks.remove(['shop', 'blog']), { secretsRemoved: ['shop_key'] })
})

t.test('a secret that the files have dropped stays, and the refusal of a quota names it', async (t) => {
  const peer = await startPeer(t, { drivers: driversCounting() })
  await peer.namespaces.create({ name: 'team', allow: ['process'], quota: { secrets: 3 } })
  const { stacks, secrets } = peer.namespace('team')
  const left = async () => (await secrets.list()).items.map(({ name }) => name).sort()
  const defining = (names: readonly string[], more = '') => ({
    name: 'shop',
    text: `services: {web: ${web(1, more)}}\nsecrets: {${names.map((name) => `${name}: {content: x}`)}}`,
  })
  await secrets.create({ name: 'other', data: 'x' })
  await stacks.deploy(defining(['key', 'unused'], 'secrets: [key]'))
  await stacks.deploy(defining([]), { prune: true })
  await t.rejects(stacks.deploy(defining(['next'])), /skein secret rm shop_unused frees space/)
  t.strictSame(await left(), ['other', 'shop_key', 'shop_unused'])
})

t.test('the history says why a release failed after its deploy had returned', async (t) => {
  const { stacks, services } = await startPeer(t, { drivers: driversCounting() })
  const reason = async () => (await stacks.history('shop')).items[0]?.reason
  await stacks.deploy(stackOf({ web: web(1) }))
  await stacks.deploy(stackOf({ web: service('', 'crash') }), { wait: false })
  await eventually('it is rolled back', async () => (await services.get('shop_web')).rollout?.phase === 'rolled-back')
  t.match(await reason(), /^shop_web has failed: .*no database/)
  await stacks.deploy(stackOf({ web: web(3).replace('monitor:', 'x-skein-canary: {replicas: 1}, monitor:') }), { wait: false })
  await services.abortRollout('shop_web')
  t.match(await reason(), /^shop_web has failed: .*abort/)
})

t.test('a service that is renamed without prune does not become a second writer of its volume', async (t) => {
  const { stacks, services } = await startPeer(t, { drivers: driversCounting() })
  const named = (name: string, more = '', mount = 'data:/data') => ({
    name: 'shop',
    text: `{services: {${name}: {image: 'postgres:${name}@sha256:${'a'.repeat(64)}', volumes: ['${mount}'], ${more}}}, volumes: {data: {}}}`,
  })
  await stacks.deploy(named('db'), { wait: false })
  const rejection = { code: 'ERR_SKEIN_PRECONDITION', message: /shop_pg and shop_db.*shop_data; deploy with --prune/ }
  await t.rejects(stacks.deploy(named('pg'), { wait: false }), rejection)
  t.match(await stacks.plan(named('pg'), { prune: true }), { remove: [{ name: 'shop_db' }] })
  t.match(await stacks.plan(named('reader', '', 'data:/data:ro')), { create: [{ name: 'shop_reader' }] })

  const events: unknown[] = []
  await stacks.plan(named('tool', 'command: vacuum'), { onProgress: (event) => void events.push(event) })
  t.match(JSON.stringify(events), /shop_tool and shop_db/, 'another program gets a warning')
  await services.scale('shop_db', 0)
  t.match(await stacks.plan(named('pg')), { create: [{ name: 'shop_pg' }] })
})

t.test('a renamed database is recognised with another image or other flags', async (t) => {
  const { stacks } = await startPeer(t, { drivers: driversCounting() })
  const named = (name: string, more = '') => ({
    name: 'shop',
    text: `{services: {${name}: {image: '${name}@sha256:${'a'.repeat(64)}', volumes: ['data:/var/lib/postgresql/data'], ${more}}}, volumes: {data: {}}}`,
  })
  await stacks.deploy(named('db'), { wait: false })
  for (const more of ['', 'command: postgres -c max_connections=200', 'command: -c max_connections=200'])
    await t.rejects(stacks.plan(named('postgis', more)), { code: 'ERR_SKEIN_PRECONDITION', message: /--prune/ }, more)
  t.match(await stacks.plan(named('archiver', 'command: pgbackrest server')), { create: [{ name: 'shop_archiver' }] })
})
