/**
 * In Compose mode, a restart reuses a service's container. Tests on a real Docker engine that restarts and updates leak no
 * containers, volumes, files or records. `withPidFile` is a small busybox service.
 */
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { createPeer, dockerDriver } from '../../../../../lib/index.js'
import { eventually } from '../../../../support/engine.js'
import { engine, lab, timeout, withPidFile } from './one-host.js'

t.test('200 restarts and 20 updates add no container and no file', { timeout }, async (t) => {
  const dir = lab.dir()
  await using peer = await createPeer({ dir, drivers: [dockerDriver({ socket: engine.socket })] })
  await peer.secrets.create({ name: 'password', data: 'secret' })
  const deploy = (edition: number) => {
    const app = { ...withPidFile, stop_grace_period: '30s', environment: { edition }, secrets: ['password'], volumes: ['/cache'] }
    const text = JSON.stringify({ services: { app }, secrets: { password: { external: true } } })
    return peer.stacks.deploy({ name: 'shop', text }, { mode: 'compose', anonymousVolumes: 'keep' })
  }
  // Counts the engine's containers, volumes and networks, the secret files, the driver's files, and its container records.
  const count = async () => [
    (await engine.leftovers()).length,
    readdirSync('/dev/shm', { recursive: true }).length,
    readdirSync(`${dir}/tasks/driver-docker`, { recursive: true }).length,
    JSON.parse(readFileSync(`${dir}/tasks/driver-docker/containers.json`, 'utf8')).length,
  ]
  const ids = async () => (await engine.docker.listContainers({ filters: { name: ['shop_app'] } })).map(({ Id }) => Id)
  let first: readonly number[] | undefined
  await deploy(0)
  for (let edition = 1; edition <= 20; edition++) {
    await deploy(edition)
    const before = await ids()
    for (let restarts = 0; restarts < 10; restarts++) await peer.services.restart('shop_app', { wait: true })
    t.strictSame(await ids(), before, `edition ${edition} keeps its container`)
    // The task history is full after the first round.
    first ??= await count()
  }
  await eventually(`the counts are at most ${first}`, async () => (await count()).every((now, at) => now <= (first?.[at] ?? 0)))
  t.equal((await engine.docker.listContainers({ all: true })).length, 1)
})
