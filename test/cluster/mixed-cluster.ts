// Tests a rolling upgrade in which workers, managers and clients of an earlier release share a cluster with this build. The
// cluster's feature level (the features that all managers support) must rise only once every manager is upgraded. `ReleaseYard`
// runs the peers as processes of either release, and `this` means this build.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { releaseLevel } from '../../lib/base/version.js'
import { type Cluster, connect, type ServiceSpec } from '../../lib/index.js'
import { type EarlierRelease, lacksRelease } from '../support/earlier-releases.js'
import { type Release, ReleaseYard } from './releases.js'
import { eventually, freshDir } from './support.js'

const timeout = 400_000
const waiting = { wait: true, deadlineMs: 90_000 } as const

/** @param level The earlier release's feature level. */
export function testMixedCluster(earlier: EarlierRelease, level: number): void {
  const skip = lacksRelease(earlier)
  t.setTimeout(timeout)
  t.test(`a cluster mixes release ${earlier} and this build`, { skip, timeout }, (t) => upgrade(t, earlier, level))
}

async function upgrade(t: Test, earlier: EarlierRelease, level: number): Promise<void> {
  const yard = new ReleaseYard(earlier)
  t.teardown(() => yard.close())
  const start = (release: Release, name: string, ...flags: string[]) =>
    yard.start(release, name, '--no-docker', '--http-port', '0', '--https-port', '0', '--publish-address', '127.0.0.1', ...flags)
  const old: { connect: typeof connect } = await import(pathToFileURL(join(yard.cli(earlier), '..', 'index.js')).href)
  let m1 = await start(earlier, 'm1', '--invite')
  const { manager = '', worker = '' } = m1.ready.invite ?? {}
  await Promise.all([start(earlier, 'old-worker', '--join', worker), start('this', 'new-worker', '--join', worker)])
  await using oldClient = await old.connect(manager, { discover: true })
  await using newClient = await connect(manager, { discover: true })
  const clients = Object.entries({ old: oldClient, new: newClient })
  const status = () => newClient.clusterStatus()
  /** Each client deploys to the other release's worker. */
  const checkWorkers = async (t: Test, stage: string) => {
    for (const { id } of (await newClient.services.list()).items) await newClient.services.remove(id)
    await Promise.all([checkFailures(t, newClient, 'old-worker', stage), checkFailures(t, oldClient, 'new-worker', stage)])
  }
  /**
   * Increments each client's counter once, and repeats all earlier requests through both clients. A repeated request id must
   * return its first result without being applied again.
   */
  const requests: string[] = []
  const checkRetries = async (t: Test, request: string) => {
    requests.push(request)
    for (const [key, first] of clients) {
      for (const client of [first, oldClient, newClient])
        for (const [at, id] of requests.entries())
          t.equal(await client.kv.increment(key, 1, { requestId: `${key}-${id}` }), at + 1, `${key} client's request ${id}`)
      t.equal(await first.kv.getText(key), String(requests.length), 'each request was applied once')
    }
  }

  await t.test('all managers are old', { timeout }, async (t) => {
    await eventually(`feature level ${level}`, async () => (await status()).level === level)
    await checkRetries(t, 'old-cluster')
    await checkRename(t, newClient)
    const { missing, sections } = await newClient.bugReport()
    t.match(sections, { nodes: [{ version: earlier }] })
    t.equal(
      missing.some(({ why }) => why === 'ERR_SKEIN_UNKNOWN_METHOD'),
      level < 7,
      'peers give their logs from level 7',
    )
  })

  const newManagers = await Promise.all([start('this', 'm2', '--join', manager), start('this', 'm3', '--join', manager)])
  await eventually('three voters', async () => (await status()).quorum.voters === 3)

  await t.test('an old leader has new followers', { timeout }, async (t) => {
    t.match(await status(), { leaderName: 'm1', level })
    await checkWorkers(t, 'a')
    await checkRetries(t, 'old-leader')
  })

  await t.test('a new leader has an old follower', { timeout }, async (t) => {
    await m1.end('SIGTERM')
    await eventually('a new leader', async () => /m[23]/.test((await status()).leaderName ?? ''))
    m1 = await start(earlier, 'm1')
    await checkWorkers(t, 'b')
    await checkRetries(t, 'new-leader')
    t.match(await status(), { leaderName: /m[23]/, level })
  })

  await t.test('the old follower reaches the same state from the log of the new leader', { timeout }, async (t) => {
    await using ofOld = await connect(manager)
    const expected = await failedTasksOf(newClient)
    const { commitIndex } = await status()
    await eventually('m1 has caught up', async () => (await ofOld.clusterStatus()).appliedIndex >= commitIndex)
    // Without a quorum, a manager responds from its own replica.
    await Promise.all(newManagers.map((peer) => peer.end('SIGKILL')))
    t.strictSame(await eventually('m1 responds alone', () => failedTasksOf(ofOld)), expected)
  })

  await t.test('the feature level has risen', { timeout }, async (t) => {
    await m1.end('SIGTERM')
    await Promise.all(['m1', 'm2', 'm3'].map((name) => start('this', name)))
    await eventually('the feature level rises', async () => (await status()).level === releaseLevel)
    await checkRetries(t, 'new-level')
    await checkRename(t, oldClient)
    await checkWorkers(t, 'c')
  })
}

/** Takes one service through a failed ready check, a failed health check and an automatic rollback. */
async function checkFailures(t: Test, { services, tasks }: Cluster, node: string, stage: string): Promise<void> {
  const name = `${node}-${stage}`
  const dir = freshDir(t)
  const [unready, unhealthy] = [join(dir, 'unready'), join(dir, 'unhealthy')]
  const failsWith = (path: string) => ({ command: ['sh', '-c', 'test ! -e "$0"', path], intervalMs: 250, retries: 2 })
  const specWith = (path: string): ServiceSpec => ({
    name,
    // A replacement removes the file, so only one task fails its health check.
    task: {
      command: ['sh', '-c', 'rm -f "$0"; exec sleep 1000', unhealthy],
      health: { ...failsWith(path), startPeriodMs: 0 },
      ready: failsWith(unready),
    },
    ports: [{}],
    placement: { constraints: [`node.name==${node}`] },
    restart: { delayMs: 100 },
    update: { monitorMs: 200 },
  })
  const running = async () => (await tasks.list({ service: name })).items.find(({ observed }) => observed === 'running')
  const endpoints = async () => (await services.endpoints(name)).items.length
  await services.create(specWith(unhealthy), waiting)
  const { id } = await eventually(`${name} runs`, running)

  writeFileSync(unready, '')
  await eventually(`${name} is not ready`, async () => (await tasks.get(id)).ready === false)
  t.match(await tasks.get(id), { observed: 'running', why: /^not ready: / }, `${name} keeps running`)
  rmSync(unready)
  await eventually(`${name} is ready again`, async () => (await tasks.get(id)).ready !== false && (await endpoints()) === 1)

  writeFileSync(unhealthy, '')
  await eventually(`${name} is replaced`, async () => ((await running())?.id ?? id) !== id)
  await eventually(`${name} has failed`, async () => (await tasks.get(id)).observed === 'failed')
  t.match((await tasks.get(id)).why, /health/, `${name} says why it failed`)

  await t.rejects(
    services.update(name, () => specWith(dir), waiting),
    { message: /health/ },
    `${name} rejects a bad update`,
  )
  await eventually(`${name} is rolled back`, async () => (await services.get(name)).rollout?.endedAt && (await running()))
  t.match(await services.get(name), { spec: specWith(unhealthy), rollout: { rollback: { from: 2, to: 1, isAutomatic: true } } })
  t.match((await services.versions(name)).slice(1), [{ verdict: 'failed' }, { verdict: 'good' }])
}

/** Renames a stack's service, and checks that its HTTP route moves to the new name. */
async function checkRename(t: Test, { stacks }: Cluster): Promise<void> {
  const deploy = '{ update_config: { monitor: 200ms, x-skein-skip-port-check: true } }'
  const fileOf = (name: string) => ({
    name: 'shop',
    text: `services: { ${name}: { command: sleep 1000, x-skein-routes: [{ host: shop.test }], deploy: ${deploy} } }`,
  })
  await stacks.deploy(fileOf('web'))
  t.match(await stacks.deploy(fileOf('site'), { prune: true }), {
    created: ['shop_site'],
    removed: ['shop_web'],
    converged: true,
  })
  t.match((await stacks.get('shop')).services, [{ spec: { routes: [{ host: 'shop.test' }] } }], 'the route has moved')
  await stacks.remove('shop')
}

async function failedTasksOf({ tasks }: Cluster) {
  const { items } = await tasks.list()
  return items
    .filter(({ observed }) => observed === 'failed')
    .map(({ id, why, exitCode, version }) => ({ id, why, exitCode, version }))
}
