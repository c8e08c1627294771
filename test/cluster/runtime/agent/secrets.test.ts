/**
 * Tests secrets with real process tasks: delivery as files, permissions and cleanup, also when peers are killed. `hasTrace` and
 * `filesWith` search for the plaintext in several encodings. The fleet is five peers in child processes.
 */
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { inspect } from 'node:util'
import t from 'tap'
import { clientUrl, leaderOf } from '../../../../lib/frontends/cli/demo/observe.js'
import { bootstrapDemoCluster } from '../../../../lib/frontends/cli/demo/scenario.js'
import { type Cluster, connect } from '../../../../lib/index.js'
import { payloadBytesMax } from '../../../../lib/model/data/payload.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { openFleet } from '../../../support/fleet.js'
import { filesWith, hasTrace } from '../../traces.js'

/** Long and without repeats: no compression of a database could hide it. */
const plaintext = 'Zq8xW3vK1nB7mT5rY2pL9sD4fG6hJ0cA-this-is-what-nobody-may-find'

/** A secret of the maximum size. It starts with `plaintext`, so the same search detects it. */
const large = Buffer.concat([Buffer.from(plaintext), randomBytes(payloadBytesMax.secret - plaintext.length)])

/** Prints where its secrets are and how long they are, never what they are. */
const command = ['sh', '-c', 'cd "$SKEIN_SECRETS" || exit 1; pwd; wc -c < password.txt; wc -c < large; exec sleep 1000']

async function linesOf(peer: Pick<Cluster, 'services'>, service: string): Promise<string[]> {
  const lines: string[] = []
  for await (const { text } of peer.services.logs(service, { tail: 3 })) lines.push(text)
  return lines
}

t.test(
  'a secret is encrypted at rest, reaches only the task that uses it, and its files are removed afterwards',
  { timeout: 180_000 },
  async (t) => {
    const logged: unknown[] = []
    const write = (...args: unknown[]): void => void logged.push(args)
    const logger = { debug: write, info: write, warn: write, error: write }
    const dirs = [freshDir(t), freshDir(t), freshDir(t)] as const
    const manager = await startPeer(t, { name: 'm1', dir: dirs[0], availability: 'drain', logger })
    const join = await manager.invite('worker')
    const worker = await startPeer(t, { name: 'w1', dir: dirs[1], join, logger })
    const other = await startPeer(t, { name: 'w2', dir: dirs[2], join, logger })

    const made = await manager.secrets.create(
      { name: 'db-password', data: plaintext, labels: { of: 'db' } },
      { requestId: 'once' },
    )
    t.same(
      await manager.secrets.create({ name: 'db-password', data: plaintext, labels: { of: 'db' } }, { requestId: 'once' }),
      made,
    )
    await manager.secrets.create({ name: 'large', data: large })
    const tooLarge = manager.secrets.create({ name: 'larger', data: Buffer.concat([large, Buffer.of(1)]) })
    await t.rejects(tooLarge, {
      code: 'ERR_SKEIN_TOO_LARGE',
      detail: { size: payloadBytesMax.secret + 1, limit: payloadBytesMax.secret },
    })
    const spec = {
      name: 'web',
      task: { command, secrets: [{ secret: 'db-password', target: 'password.txt' }, 'large'] },
      placement: { constraints: ['node.name == w1'] },
    }
    await t.rejects(manager.services.create({ ...spec, task: { command, secrets: ['large', 'typo'] } }), {
      code: 'ERR_SKEIN_NOT_FOUND',
    })
    const service = await manager.services.create(spec)
    for await (const { phase } of manager.services.converge('web', { monitorMs: 100 })) if (phase === 'converged') break
    const [dir = '', size, largeSize] = await eventually('the task logs its secret directory and sizes', async () => {
      const lines = await linesOf(manager, 'web')
      return lines.length === 3 ? lines : undefined
    })
    t.equal(Number(size), plaintext.length)
    t.equal(Number(largeSize), payloadBytesMax.secret)
    t.equal(readFileSync(`${dir}/password.txt`, 'utf8'), plaintext)

    t.same((await manager.secrets.list({ name: 'db-' })).items, [made])
    await t.rejects(manager.secrets.remove('db-password'), { code: 'ERR_SKEIN_PRECONDITION', message: /web/ })
    await t.rejects(manager.secrets.create({ name: 'db-password', data: 'new' }), { code: 'ERR_SKEIN_ALREADY_EXISTS' })
    t.match(await manager.secrets.update('db-password', { labels: { of: null } }), { labels: {} })
    const displayed = [
      made,
      await manager.secrets.get('db-password'),
      await manager.services.get('web'),
      await manager.tasks.list(),
      await manager.clusterStatus(),
      await manager.nodes.list(),
      service,
    ]
    t.notOk(hasTrace(JSON.stringify(displayed), plaintext), 'no API response contains the plaintext')
    const requests: readonly (() => Promise<unknown>)[] = [worker, other, await client(t, join)].flatMap(({ secrets }) => [
      () => secrets.create({ name: 'mine', data: 'x' }),
      () => secrets.get('db-password'),
      () => secrets.list(),
      () => secrets.update('db-password', { labels: {} }),
      () => secrets.remove('db-password'),
    ])
    for (const request of requests) await t.rejects(request(), { code: 'ERR_SKEIN_FORBIDDEN' })
    await using operator = await connect(await manager.invite('manager'))
    t.equal((await operator.secrets.get('db-password')).id, made.id)

    t.same(filesWith(plaintext, dirs), [], 'in use: in no file of any peer')
    await manager.services.remove('web')
    await eventually('the task is gone', async () => (await manager.tasks.list()).items.length === 0)
    t.notOk(existsSync(dir), 'the secret files are removed with the task')
    await manager.secrets.remove('db-password')
    await t.rejects(manager.secrets.get('db-password'), { code: 'ERR_SKEIN_NOT_FOUND' })

    await manager.secrets.create({ name: 'db-password', data: `${plaintext}2` })
    await manager.services.create(spec)
    for await (const { phase } of manager.services.converge('web', { monitorMs: 100 })) if (phase === 'converged') break
    const [again = ''] = await eventually('the task logs its secret directory and sizes', async () => {
      const lines = await linesOf(manager, 'web')
      return lines.length === 3 ? lines : undefined
    })
    t.ok(existsSync(again))
    await worker.stop()
    t.notOk(existsSync(dirname(again)), 'the secret files are removed when the peer stops')
    await other.stop()
    await manager.stop()
    t.same(filesWith(plaintext, dirs), [], 'stopped: in no file of any peer')
    t.not(logged.length, 0)
    t.notOk(hasTrace(inspect(logged, { depth: 10, maxStringLength: null }), plaintext), 'nor in the logs')
    const bait = `${dirs[0]}/bait`
    writeFileSync(bait, `x${plaintext}`)
    t.same(filesWith(plaintext, dirs), [bait], 'the search finds a planted plaintext copy')
  },
)

async function client(t: { teardown(action: () => unknown): void }, url: string) {
  const app = await connect(url)
  t.teardown(() => app[Symbol.asyncDispose]())
  return app
}

/** Waits until `count` tasks run on different nodes, each with the right secret. Returns their secret directories. */
async function secretDirs(cluster: Cluster, count: number): Promise<readonly string[]> {
  return await eventually(`${count} tasks with their secret`, async () => {
    const running = (await cluster.tasks.list({ service: 'web' })).items.filter(
      ({ observed, away }) => observed === 'running' && !away,
    )
    if (running.length !== count || new Set(running.map(({ node }) => node)).size !== count) return undefined
    const dirs: string[] = []
    for (const { id } of running) {
      for await (const { text } of cluster.tasks.logs(id, { tail: 1 })) {
        if (readFileSync(`${text}/password`, 'utf8') === plaintext) dirs.push(text)
      }
    }
    return new Set(dirs).size === count ? dirs : undefined
  })
}

t.test(
  'secret files vanish when one or all peers are killed, and the current leader sends them again',
  { timeout: 180_000, skip: process.platform === 'linux' ? false : 'the cleanup after a killed peer needs /proc' },
  async (t) => {
    const fleet = await openFleet()
    t.teardown(() => fleet.stop())
    const { cluster } = await bootstrapDemoCluster(fleet, () => undefined)
    await cluster.secrets.create({ name: 'password', data: plaintext })
    await cluster.services.create({
      name: 'web',
      task: { command: ['sh', '-c', 'cd "$SKEIN_SECRETS" && pwd && exec sleep 1000'], secrets: ['password'] },
      mode: { replicas: 5 },
      placement: { maxPerNode: 1 },
      restart: { delayMs: 100 },
    })
    const first = await secretDirs(cluster, 5)
    const leader = await leaderOf(cluster, fleet)
    await fleet.kill(leader)
    await eventually('one directory gone with its peer', async () => first.filter((dir) => existsSync(dirname(dir))).length === 4)
    const second = await secretDirs(cluster, 4)
    await fleet.start(leader)
    const third = await secretDirs(cluster, 5)
    t.equal(third.filter((dir) => !second.includes(dir)).length, 1, 'only the new task has a new secret directory')

    await Promise.all(fleet.peers.map((machine) => fleet.kill(machine)))
    await cluster[Symbol.asyncDispose]()
    await eventually('no directory left', async () => !third.some((dir) => existsSync(dirname(dir))))
    t.same(filesWith(plaintext, [fleet.dir]), [], 'in no file of any peer')
    await Promise.all(fleet.peers.map((machine) => fleet.start(machine)))
    await using again = await connect(clientUrl(fleet))
    const last = await secretDirs(again, 5)
    await fleet.stop()
    t.notOk(last.some((dir) => existsSync(dirname(dir))))
  },
)
