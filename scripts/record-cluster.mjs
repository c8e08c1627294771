// Records a stopped cluster of an earlier release for test/virtual/peer/stopped-clusters.test.ts: three managers and a worker that
// were killed while tasks ran, with the feature level on hold. The leader, m1, has entries that no other manager has received.
// usage: node scripts/record-cluster.mjs VERSION. Build this checkout first.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ReleaseYard } from '../dist/test/cluster/releases.js'
import { eventually } from '../test/support/cluster.js'

const version = process.argv[2]
const names = ['m1', 'm2', 'm3', 'w1']
const yard = new ReleaseYard(version)
try {
  writeFileSync(join(yard.dir, 'facts.json'), JSON.stringify(await runCluster()))
  // `tasks` names processes of this machine.
  for (const name of names) rmSync(join(yard.peerDir(name), 'tasks'), { recursive: true, force: true })
  const archive = join(import.meta.dirname, `../test/data/cluster-of-${version}.tgz`)
  execFileSync('tar', ['czf', archive, '--exclude=LOG*', '--transform=s,^,data/,', '-C', yard.dir, 'facts.json', ...names])
} finally {
  await yard.close()
}

/** Returns what a later release must find in the directories. */
async function runCluster() {
  const m1 = await yard.start(version, 'm1', '--invite')
  const { manager, worker } = m1.ready.invite
  const others = []
  for (const name of names.slice(1)) others.push(await yard.start(version, name, '--join', name === 'w1' ? worker : manager))
  const client = await (await yard.library(version)).connect(manager)
  await eventually('three voters', async () => (await client.clusterStatus()).quorum.voters === 3)
  const { level = 1, leaderName } = await client.clusterStatus()
  assert.equal(leaderName, 'm1')
  for (const name of names.slice(0, 3)) await client.nodes.label(name, { 'skein.hold-level': String(level) })

  for (let at = 0; at < 100; at++) await client.kv.put(`app/key-${at}`, `value ${at} äöü`)
  await client.secrets.create({ name: 'db-password', data: 'hunter2' })
  const spec = (name, seconds) => ({
    name,
    mode: { replicas: 2 },
    task: { command: ['sleep', String(seconds)], secrets: ['db-password'] },
    placement: { constraints: ['node.role==worker'] },
  })
  await client.services.create(spec('web', 30))
  for await (const _ of client.services.converge('web'));
  await client.services.update('web', () => spec('web', 40))
  for await (const _ of client.services.converge('web'));
  const lock = await client.locks?.acquire('schema')
  await lock?.release()
  const { specVersion } = await client.services.get('web')

  for (const { pid } of others) process.kill(pid, 'SIGSTOP')
  const call = { deadlineMs: 500 }
  await Promise.all([
    assert.rejects(client.kv.put('unacknowledged', 'value', call)),
    assert.rejects(client.services.create(spec('late', 30), call)),
  ])
  await Promise.all([m1, ...others].map((peer) => peer.end('SIGKILL')))
  await client.stop()
  const addresses = Object.fromEntries([m1, ...others].map(({ name, ready }) => [name, ready.address]))
  return { level, atMs: Date.now(), addresses, specVersion, fence: String(lock?.fence ?? 0) }
}
