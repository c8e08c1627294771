/**
 * Starts this build on the directories of three managers and a worker of an old release, which `scripts/record-cluster.mjs` has
 * killed while tasks ran. Their feature level was on hold. The log of m1 ends with a key and a service that nobody else received,
 * so they are committed only if m1 wins the first election.
 */
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { type Logger, silentLogger } from '../../../lib/base/logger.js'
import { minimumLevel, releaseLevel } from '../../../lib/base/version.js'
import { replayDirectory } from '../../cluster/protocol/store/replay.js'
import { areReady, attempts, leaderOf, TestNode } from '../../cluster/test-nodes.js'
import { unpack } from '../../support/earlier-releases.js'
import { network } from '../network.js'
import { clock, eventually, fakeProcessDriver, freshDir, pass } from '../support.js'

interface Facts {
  readonly atMs: number
  readonly addresses: Record<string, string>
  readonly specVersion: number
  readonly fence: string
}

for (const release of ['0.1.0', '0.4.0', '0.9.0']) {
  t.test(`a cluster of ${release} commits the tail of its old leader before the level rises`, async (t) => {
    const cluster = stoppedCluster(t, release)
    await cluster.start('m1', 'm2')
    await cluster.start('m3', 'w1')
    t.same(await checkData(t, cluster), { hasKey: true, hasService: true })
  })

  t.test(`a cluster of ${release} discards that tail if the others have begun without it`, async (t) => {
    const cluster = stoppedCluster(t, release)
    await cluster.start('m2', 'm3', 'w1')
    await cluster.start('m1')
    t.same(await checkData(t, cluster), { hasKey: false, hasService: false })
  })

  // A message takes one millisecond, so these lose the leader before the rise is sent, stored and known to be committed.
  for (const delayMs of [0, 1, 2])
    t.test(`a cluster of ${release} loses its leader ${delayMs} ms into the rise`, async (t) => {
      let lost: TestNode | undefined
      const cluster = stoppedCluster(t, release, (node, message) => {
        if (lost !== undefined || !message.startsWith('raising the feature level')) return
        lost = node
        const isolate = () => {
          for (const address of Object.values(cluster.facts.addresses)) node.faults.set(address, 'silent')
          for (const id of cluster.ids) node.faults.set(id, 'silent')
        }
        if (delayMs === 0) isolate()
        else clock.after(delayMs, isolate)
      })
      const started = cluster.start('m1', 'm2', 'm3', 'w1')
      const first = await eventually('a leader begins the rise', async () => lost)
      await pass(10_000)
      for (const name of [...Object.values(cluster.facts.addresses), ...cluster.ids]) first.faults.heal(name)
      await started
      t.not(await leaderOf(cluster), first)
      await checkData(t, cluster)
    })
}

/** The nodes of a recorded cluster, with a wall clock at the day of the recording, when their certificates were valid. */
function stoppedCluster(t: Test, release: string, onLog = (_node: TestNode, _message: string) => {}) {
  const dir = freshDir(t)
  unpack(fileURLToPath(new URL(`../../../../test/data/cluster-of-${release}.tgz`, import.meta.url)), dir)
  const read = (file: string) => JSON.parse(readFileSync(join(dir, file), 'utf8'))
  const facts: Facts = read('facts.json')
  const offsetMs = facts.atMs + 60_000 - clock.wallMs()
  const thatDay = { ...network, clock: { ...clock, wallMs: () => clock.wallMs() + offsetMs } }
  const warnings: string[] = []
  const nodes = Object.entries(facts.addresses).map(([name, listen]) => {
    const logger: Logger = {
      ...silentLogger,
      warn(_fields, message) {
        warnings.push(message)
        onLog(node, message)
      },
    }
    const options = { listen, logger, drivers: [fakeProcessDriver()] }
    const node = new TestNode(name, join(dir, name), { network: thatDay, options })
    return node
  })
  t.teardown(() => Promise.all(nodes.map((node) => node.stop())))
  const managers = nodes.slice(0, 3)
  return {
    facts,
    warnings,
    managers,
    ids: nodes.map(({ name }): string => read(`${name}/identity.json`).node),
    async start(...names: string[]) {
      const peers = await Promise.all(nodes.filter(({ name }) => names.includes(name)).map((node) => node.start()))
      await eventually('the level is the minimum', async () => (await peers[0]?.clusterStatus())?.level === minimumLevel)
    },
  }
}

/** Returns what has become of the unacknowledged writes. */
async function checkData(t: Test, cluster: ReturnType<typeof stoppedCluster>) {
  const { facts, managers, warnings } = cluster
  const { peer } = await leaderOf(cluster)
  await eventually('all nodes are back', () => areReady(peer, 4))
  await eventually('the tasks run again', async () => (await attempts(peer)).running.length === 2)
  const values = new Map<string, string>()
  for await (const { key, value } of peer.kv.list('app/')) values.set(key, Buffer.from(value).toString())
  t.same([values.size, values.get('app/key-99')], [100, 'value 99 äöü'])
  t.equal(await peer.secrets.matches('db-password', 'hunter2'), true)
  t.match(await peer.services.get('web'), { specVersion: facts.specVersion, spec: { task: { command: ['sleep', '40'] } } })
  const lock = await peer.locks.acquire('schema')
  t.ok(lock.fence > BigInt(facts.fence), 'fencing tokens keep rising')
  await lock.release()

  await pass(10_000)
  t.equal((await peer.clusterStatus()).level, minimumLevel, 'the old hold now holds the minimum')
  t.match(warnings.join('\n'), /hold below the minimum/)
  await peer.level.release()
  await eventually('the level is the newest', async () => (await peer.clusterStatus()).level === releaseLevel)

  const applied = () => new Set(managers.flatMap(({ peer }) => [peer.status().commitIndex, peer.status().appliedIndex]))
  await eventually('the managers have applied the same log', async () => applied().size === 1)
  const copies = managers.map(({ dir }) => {
    const copy = freshDir(t)
    cpSync(dir, copy, { recursive: true })
    return copy
  })
  const [ofFirst, ...ofOthers] = await Promise.all(copies.map((copy) => replayDirectory(copy, copy)))
  t.same(ofOthers, [ofFirst, ofFirst], 'all managers have equal tables')
  return {
    hasKey: (await peer.kv.get('unacknowledged')) !== undefined,
    hasService: (await peer.services.list()).items.some(({ name }) => name === 'late'),
  }
}
