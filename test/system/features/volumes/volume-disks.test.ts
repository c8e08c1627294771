/**
 * Tests volume quotas and full disks. A manager and its real Docker engine share a small disk, as they do under /var/lib. The
 * tests build on each other, in a sandbox (the lab).
 */
import { spawnSync } from 'node:child_process'
import { existsSync, rmSync } from 'node:fs'
import t from 'tap'
import { createPeer, dockerDriver, type ServiceSpec } from '../../../../lib/index.js'
import { sizesByEngine } from '../../../../lib/runtime/drivers/docker/disk/sizes.js'
import { Engine } from '../../../../lib/runtime/drivers/docker/engine.js'
import { enterLab, eventually } from '../../../support/engine.js'

const mebibyte = 1024 ** 2
const lab = await enterLab()
const engine = await lab.startEngine({ diskBytes: 400 * mebibyte })
await engine.importBusybox()
const disk = `${engine.dir}/data`
const start = () =>
  createPeer({
    name: 'm',
    monitoring: { listen: '127.0.0.1:0' },
    dir: `${disk}/skein`,
    drivers: [dockerDriver({ socket: engine.socket })],
  })
let peer = await start()
t.teardown(() => peer.stop())
const wait = { wait: true }
process.env.DOCKER_HOST = `unix://${engine.socket}`

/** The script runs only at the first start. */
function service(name: string, script = 'true'): ServiceSpec {
  const command = ['sh', '-c', `mkdir /data/begun && { ${script}; }; exec sleep 9999`]
  const mounts = [{ type: 'volume', source: name, target: '/data' } as const]
  return {
    name,
    task: { image: 'busybox', command, mounts, stopGraceMs: 0 },
    update: { monitorMs: 0 },
    restart: { delayMs: 100 },
  }
}

async function containerOf(name: string): Promise<string | undefined> {
  return (await engine.docker.listContainers({ filters: { label: [`skein.service.name=${name}`] } }))[0]?.Id
}

const untilProblemListed = (text: string) =>
  eventually(text, async () => (await peer.problems()).items.some(({ title }) => title.includes(text)))
const team = peer.namespace('team')
const untilWaitingWith = (task: string, reason: RegExp) =>
  eventually(`${task} waits`, async () => reason.test((await team.tasks.why(task).catch(() => undefined))?.text ?? ''))
/** The container of a well-behaved service, which none of the tests may disturb. */
let quietContainer: string | undefined

t.test('the volumes of an earlier namespace of the same name are reported, and adopted only on request', async (t) => {
  // A namespace's Docker volumes are named `skein-ns.NAME.ID.VOLUME`. This one has the id of a former namespace.
  await engine.docker.createVolume({ Name: 'skein-ns.team.earlier00000.quiet' })
  t.same((await peer.namespaces.create({ name: 'team' })).earlier, [{ id: 'earlier00000', volumes: ['quiet'], nodeNames: ['m'] }])
  t.same((await team.volumes.list()).items, [])
  await peer.namespaces.remove('team')
  await t.rejects(peer.namespaces.create({ name: 'other', adopt: 'earlier00000' }), { code: 'ERR_SKEIN_NOT_FOUND' })
  await peer.namespaces.create({ name: 'team', adopt: 'earlier00000', quota: { volumeBytes: 5 * mebibyte } })
  await team.images.push('busybox')
  await team.services.create(service('quiet'), wait)
  quietContainer = await containerOf('quiet')
  await eventually('the task has written', async () => existsSync(`${disk}/volumes/skein-ns.team.earlier00000.quiet/_data/begun`))
})

t.test('over the quota only the writer stops, and it returns after a clean-up', async (t) => {
  await team.services.create(service('uploads', 'fallocate -l 8M /data/big'))
  await untilWaitingWith('uploads.1', /hold 8 MiB, and its quota volumeBytes is 5 MiB; delete files with/)
  t.equal((await team.volumes.get('uploads')).sizeBytes, 8 * mebibyte)
  await untilProblemListed('Namespace team is over its quota volumeBytes')
  await t.rejects(
    team.volumes.import('more', [spawnSync('tar', ['-c', '-C', `${disk}/volumes`, 'metadata.db']).stdout]),
    /over the quota volumeBytes/,
  )
  const client = new Engine(engine.socket)
  t.ok(
    [...(await sizesByEngine(client, new AbortController().signal)).values()].includes(8 * mebibyte),
    'the Docker API, which a peer without root uses, reports the same size',
  )
  client.close()
  await team.services.run('uploads', ['rm', '/data/big'])
  await eventually('the writer is back', async () => (await team.services.get('uploads')).running === 1)
  t.equal(await containerOf('quiet'), quietContainer)
  await peer.namespaces.update('team', { quota: { volumeBytes: null } })
})

t.test('a task that fills the disk is killed, and its successor waits for space', async (t) => {
  await team.services.create(
    { ...service('filler'), name: 'reader', task: { ...service('filler').task, command: ['sleep', '9999'] } },
    wait,
  )
  const reader = await containerOf('reader')
  await team.services.create(service('filler', 'for n in $(seq 28); do head -c 10485760 /dev/zero >> /data/big; sleep 0.1; done'))
  await untilWaitingWith('filler.1', /its service was filling the node's disk/)
  await untilProblemListed('team/filler was filling the disk of m')
  await team.services.run('filler', ['rm', '/data/big'])
  await eventually('the filler is back', async () => (await team.services.get('filler')).running === 1)
  t.same([await containerOf('quiet'), await containerOf('reader')], [quietContainer, reader])
})

t.test('a snapshot gets a metadata volume, and is no longer listed once its own volume is deleted', async (t) => {
  // A snapshot is the Docker volume `skein-copy-ID`, and its metadata is `skein-copy-ID.note`.
  const { id } = await team.volumes.copy('quiet', { ...wait, to: 'm' })
  t.type((await team.volumes.get('quiet')).copiedAt, Date)
  await eventually('the metrics have its series', async () => {
    const text = await (await fetch(`http://${peer.monitoring?.address}/metrics`)).text()
    return text.match(/^skein_volume_\w+\{namespace="team",volume="quiet"\}/gm)?.length === 4
  })
  await eventually('the metadata volume exists', async () => existsSync(`${disk}/volumes/skein-copy-${id}.note`))
  await eventually(
    'the helper container that wrote the snapshot is gone',
    async () => (await engine.docker.listContainers({ all: true, filters: { volume: [`skein-copy-${id}`] } })).length === 0,
  )
  await engine.docker.getVolume(`skein-copy-${id}`).remove()
  await eventually('the copy is not listed', async () => (await team.volumes.copies()).items.length === 0)
})

t.test('a peer that cannot write stops, but leaves its ports and containers running, except self-fencing ones', async (t) => {
  const web = service('web', 'echo open > /data/index.html; httpd -h /data')
  await peer.services.create({ ...web, ports: ['8080:80'] }, wait)
  const page = async () => (await fetch('http://127.0.0.1:8080')).text()
  await eventually('the port serves', async () => (await page().catch(() => '')) === 'open\n')
  // A self-fencing task must stop when its node loses contact with the cluster, so it may not outlive its peer.
  const fenced = service('fenced')
  await peer.services.create({ ...fenced, task: { ...fenced.task, selfFenceAfterMs: 30_000 } }, wait)
  for (let round = 0; peer.live(); round++) {
    spawnSync('dd', ['if=/dev/zero', `of=${disk}/junk`, 'bs=1M', 'oflag=append', 'conv=notrunc'])
    await peer.kv.put(`note${round}`, 'x'.repeat(45_000)).catch(() => undefined)
  }
  t.match(await peer.ended, { code: 'ERR_SKEIN_STORAGE' })
  t.equal(await page(), 'open\n')
  rmSync(`${disk}/junk`)
  t.same([await containerOf('quiet'), await containerOf('fenced')], [quietContainer, undefined])
  peer = await start()
  await eventually('the fenced task is replaced', async () => (await containerOf('fenced')) !== undefined)
  t.equal(await containerOf('quiet'), quietContainer)
})
