/**
 * Tests a rolling upgrade from the last release, with old and new managers, workers and clients in one cluster of real processes.
 * `this` means this build. The stages are: only an old manager, an old leader with new followers, a new leader with an old
 * follower, and only new managers.
 *
 * In each, retried writes apply once, protected routes stay protected, and failed health checks replace tasks and roll back updates
 * on workers of either release. The feature level must not rise until every manager is upgraded.
 */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { minimumLevel, releaseLevel } from '../../../../lib/base/version.js'
import { createQueue, RetryLaterError } from '../../../../lib/features/queues/index.js'
import { rateLimitStore } from '../../../../lib/frontends/adapters/express-rate-limit.js'
import { type Cluster, connect, makeFoundingToken, type ServiceSpec } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { lacksRelease, lastRelease } from '../../../support/earlier-releases.js'
import { freePorts } from '../../../support/ports.js'
import { testSmallWrites } from '../../../support/small-writes.js'
import { get, webTask } from '../../../support/web.js'
import { type Release, ReleaseYard } from '../../releases.js'

const timeout = 400_000
const waiting = { wait: true, deadlineMs: 90_000 } as const

t.setTimeout(timeout)

t.test(`release ${lastRelease} bootstraps with a token that expires`, { skip: lacksRelease(lastRelease) }, async (t) => {
  const yard = new ReleaseYard(lastRelease)
  t.teardown(() => yard.close())
  const [oldAddress = '', listen] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
  const url = `skein://${makeFoundingToken()}@${oldAddress},${listen}`
  const [old, peer] = await Promise.all([
    (await yard.library(lastRelease)).createPeer({ name: 'old', join: url, expect: 2, listen: oldAddress }),
    startPeer(t, { name: 'new', join: url, expect: 2, listen }),
  ])
  t.teardown(() => old.stop())
  peer.announce('site', { http: '127.0.0.1:8080' })
  await eventually('the old peer reads the announcement', async () => old.endpoints.list({ service: 'site' }).length === 1)
  t.equal(old.status().cluster, peer.status().cluster)
})

t.test(`small writes work between this build and release ${lastRelease}`, { skip: lacksRelease(lastRelease) }, async (t) => {
  const yard = new ReleaseYard(lastRelease)
  t.teardown(() => yard.close())
  const library = await yard.library(lastRelease)
  const old = await library.createPeer({ name: 'old', listen: '127.0.0.1:0' })
  t.teardown(() => old.stop())
  await using client = await connect(await old.invite('manager'))
  await testSmallWrites(t, client, 'new-client')
  const store = rateLimitStore(client)
  await store.init?.({ windowMs: 60_000, limit: 2 } as never)
  for (const totalHits of [1, 2, 3]) t.match(await store.increment('visitor'), { totalHits })
  const follower = await startPeer(t, { name: 'follower', dir: freshDir(t), join: await old.invite('manager') })
  await testSmallWrites(t, follower, 'new-follower')
  await testSmallWrites(t, old, 'old-leader')
  await follower.stop()

  const leader = await startPeer(t, { name: 'new', listen: '127.0.0.1:0' })
  const oldClient = await library.connect(await leader.invite('manager'))
  t.teardown(() => oldClient.stop())
  await testSmallWrites(t, oldClient, 'old-client')
})

t.test(`a leader of release ${lastRelease} never drops a part of a step`, { skip: lacksRelease(lastRelease) }, async (t) => {
  const yard = new ReleaseYard(lastRelease)
  t.teardown(() => yard.close())
  const old = await (await yard.library(lastRelease)).createPeer({ name: 'old', listen: '127.0.0.1:0' })
  t.teardown(() => old.stop())
  await using client = await connect(await old.invite('manager'))
  const [queue, failures] = [createQueue<string>(client, 'steps'), [] as string[]]
  queue.work(
    ({ data, attempt, commit }) => {
      if (attempt > 1) return 'postponed'
      if (data === 'commit') commit([], [{ key: 'paid', value: 'yes' }])
      const more = { data: { data: 'next' }, after: { after: [queue.prepare('child')] }, cause: { cause: new Error('429') } }[
        data
      ]
      throw new RetryLaterError({ delayMs: 0, ...more })
    },
    // The older manager would reject an exchange that prefetches, and the worker would lose its lease.
    { concurrency: 4, prefetch: 2, onFailed: ({ message }) => void failures.push(message) },
  )
  const jobs = await queue.addMany(['cause', 'commit', 'data', 'after'].map((data) => ({ data, attemptsMax: 1 })))
  const [cause, ...steps] = await Promise.allSettled(jobs.map((job) => job.result()))
  const message = /needs feature level 11/
  t.match(cause, { value: 'postponed' })
  for (const step of steps) t.match(step, { reason: { code: 'ERR_SKEIN_JOB_FAILED', message } })
  await eventually('onFailed hears of them', async () => failures.filter((each) => message.test(each)).length === 3)
  t.match(await queue.status(), { totals: { added: 4, failed: 3, lost: 0 } })
})

t.test(`a cluster mixes release ${lastRelease} and this build`, { skip: lacksRelease(lastRelease), timeout }, async (t) => {
  const yard = new ReleaseYard(lastRelease)
  t.teardown(() => yard.close())
  const ports = await freePorts(5)
  const httpPorts = new Map(['m1', 'm2', 'm3', 'old-worker', 'new-worker'].map((name, at) => [name, String(ports[at])]))
  const quiet = ['--no-docker', '--https-port', '0', '--publish-address', '127.0.0.1']
  const start = (release: Release, name: string, ...flags: string[]) =>
    yard.start(release, name, ...quiet, '--http-port', httpPorts.get(name) ?? '', ...flags)
  const old = await yard.library(lastRelease)
  let m1 = await start(lastRelease, 'm1', '--invite')
  const { manager = '', worker = '' } = m1.ready.invite ?? {}
  await Promise.all([start(lastRelease, 'old-worker', '--join', worker), start('this', 'new-worker', '--join', worker)])
  await using oldClient = await old.connect(manager, { discover: true })
  await using newClient = await connect(manager, { discover: true })
  const clients = Object.entries({ old: oldClient, new: newClient })
  const status = () => newClient.clusterStatus()
  /** Each client deploys to the other release's worker. */
  const checkWorkers = async (t: Test, stage: string) => {
    for (const { id, name } of (await newClient.services.list()).items)
      if (name !== 'guarded') await newClient.services.remove(id)
    await Promise.all([checkFailures(t, newClient, 'old-worker', stage), checkFailures(t, oldClient, 'new-worker', stage)])
  }
  /** Every node serves the open path, and refuses the protected one. */
  const checkGuard = async (t: Test) => {
    for (const [name, port] of httpPorts) {
      const statusOf = async (path: string) => (await get('127.0.0.1', `http://guarded.test:${port}${path}`)).status
      await eventually(`${name} serves the route`, async () => (await statusOf('/').catch(() => 0)) === 200)
      t.same([await statusOf('/admin'), await statusOf('/ADMIN')], [403, 403], name)
    }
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
    await eventually('the level is known', async () => (await status()).level === minimumLevel)
    await checkRetries(t, 'old-cluster')
    await checkRename(t, newClient)
    const routes = [{ host: 'guarded.test' }, { host: 'guarded.test', path: '/admin', allow: ['192.0.2.1'] }]
    const placement = { constraints: ['node.name==old-worker'] }
    await oldClient.services.create({ name: 'guarded', task: webTask, routes, placement, update: { monitorMs: 200 } }, waiting)
    t.match((await newClient.bugReport()).sections, { nodes: [{ version: lastRelease }] })
  })

  const newManagers = await Promise.all([start('this', 'm2', '--join', manager), start('this', 'm3', '--join', manager)])
  await eventually('three voters', async () => (await status()).quorum.voters === 3)

  await t.test('an old leader has new followers', { timeout }, async (t) => {
    t.match(await status(), { leaderName: 'm1', level: minimumLevel })
    await checkWorkers(t, 'a')
    await checkRetries(t, 'old-leader')
    await checkGuard(t)
  })

  await t.test('a new leader has an old follower', { timeout }, async (t) => {
    await m1.end('SIGTERM')
    await eventually('a new leader', async () => /m[23]/.test((await status()).leaderName ?? ''))
    m1 = await start(lastRelease, 'm1')
    await checkWorkers(t, 'b')
    await checkRetries(t, 'new-leader')
    await checkGuard(t)
    t.match(await status(), { leaderName: /m[23]/, level: minimumLevel })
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
    await checkGuard(t)
  })
})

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
