/**
 * Tests that a secret's plaintext reaches only the node that runs its task, and that no file, log line, metric or other
 * connection reveals it. `hasTrace` and `filesWith` search for a text in raw, hex, base64 and other encodings.
 */
import { rmSync, writeFileSync } from 'node:fs'
import { inspect } from 'node:util'
import t from 'tap'
import { systemClock } from '../../../../lib/base/system.js'
import type { Peer, PeerOptions, ServiceSpec } from '../../../../lib/index.js'
import { valueBytesMax } from '../../../../lib/model/apps/kv.js'
import { WsTransport } from '../../../../lib/overlay/transport/index.js'
import { createPeerOver } from '../../../../lib/peer/peer.js'
import { type InlineFunction, inlineDriver } from '../../../../lib/runtime/drivers/index.js'
import { eventually, freshDir, type Teardown } from '../../../support/cluster.js'
import { filesUnder, filesWith, hasTrace, Recorder, tracesOf } from '../../traces.js'

/** Long and without repeats: no compression of a database could hide them. */
const plaintext = 'Hq7xW2vK0nB6mT4rY1pL8sD3fG5hJ9cA-nobody-else-may-find-this'
const configText = 'Tk3uN8eX4bQ7wV0zM5yH2tC6oP9iS1dF-this-lies-open-and-is-found'

/** Logs whether it received the secret and the config, then runs until stopped. */
const reading: InlineFunction = async ({ signal, secrets, configs, log }) => {
  log(`${Buffer.from(secrets.get('password') ?? []).toString() === plaintext} ${configs.get('open.conf')?.length}`)
  await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }))
}

const idle: InlineFunction = ({ signal }) =>
  new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }))

interface RecordedPeer {
  readonly peer: Peer
  readonly recorder: Recorder
}

/** A peer whose link traffic is all recorded. */
async function startRecordedPeer(t: Teardown, options: PeerOptions): Promise<RecordedPeer> {
  const recorder = new Recorder()
  const transport = recorder.over(new WsTransport({ clock: systemClock }))
  const drivers = [inlineDriver({ functions: { reading, idle } })]
  const peer = await createPeerOver({ transport }, { datagrams: false, drivers, ...options })
  t.teardown(() => peer.stop())
  return { peer, recorder }
}

async function deploy(manager: Peer, constraint: string): Promise<void> {
  await manager.secrets.create({ name: 'password', data: plaintext })
  await manager.configs.create({ name: 'open.conf', data: configText })
  await manager.services.create({
    name: 'reader',
    task: { driver: 'inline', command: ['reading'], secrets: ['password'], configs: ['open.conf'] },
    placement: { constraints: [constraint] },
    restart: { delayMs: 0 },
  })
}

/** Resolves when a task of the service runs on this node. */
async function runOn(manager: Peer, node: string, spec: ServiceSpec): Promise<void> {
  await manager.services.create({ ...spec, placement: { constraints: [`node.name == ${node}`] } })
  await eventually(`${spec.name} on ${node}`, async () =>
    (await manager.tasks.list({ service: spec.name })).items.some(({ observed }) => observed === 'running'),
  )
}

/** Resolves when the service's newest task has read its secret on this node. */
async function readOn(manager: Peer, node: string): Promise<void> {
  await eventually(`the task on ${node}`, async () => {
    const { items } = await manager.tasks.list({ service: 'reader' })
    const task = items.find(({ nodeName, observed }) => nodeName === node && observed === 'running')
    if (task === undefined) return false
    for await (const { text } of manager.tasks.logs(task.id)) return text === `true ${configText.length}`
    return false
  })
}

t.test('the search finds a text in every encoding and at any offset', async (t) => {
  const bytes = Buffer.from(plaintext)
  for (const before of ['', 'a', 'ab', 'abc']) {
    const around = Buffer.concat([Buffer.from(before), bytes, Buffer.from('xyz')])
    const written = [
      around,
      around.toString('hex'),
      around.toString('hex').toUpperCase(),
      around.toString('base64'),
      around.toString('base64url'),
      inspect(around),
      inspect(Uint8Array.from(around), { breakLength: Number.POSITIVE_INFINITY }),
      JSON.stringify(around),
    ]
    for (const each of written) t.ok(hasTrace(each, plaintext), `${before}: ${String(each).slice(0, 40)}`)
  }
  t.notOk(hasTrace(configText, plaintext))
  t.ok(tracesOf(plaintext).every(({ length }) => length >= 24))
})

t.test('no log segment, snapshot, database, metric or log line of any peer shows a secret', { timeout: 180_000 }, async (t) => {
  const logged: unknown[] = []
  const write = (...args: unknown[]): void => void logged.push(args)
  const logger = { debug: write, info: write, warn: write, error: write }
  const dirs = [freshDir(t), freshDir(t), freshDir(t)] as const
  const [m1] = [await startRecordedPeer(t, { name: 'm1', dir: dirs[0], availability: 'drain', logger })]
  const join = await m1.peer.invite('worker')
  const w1 = await startRecordedPeer(t, { name: 'w1', dir: dirs[1], join, logger })
  const m2 = await startRecordedPeer(t, {
    name: 'm2',
    dir: dirs[2],
    availability: 'drain',
    join: await m1.peer.invite('manager'),
    logger,
  })
  const peers = [m1.peer, w1.peer, m2.peer]
  await deploy(m1.peer, 'node.name == w1')
  await readOn(m1.peer, 'w1')
  t.same(filesWith(plaintext, dirs), [], 'while its task runs')
  const bait = `${dirs[0]}/raft/bait`
  writeFileSync(bait, `x${plaintext}`)
  t.same(filesWith(plaintext, dirs), [bait], 'the search finds a planted plaintext copy')
  rmSync(bait)

  await m1.peer.services.remove('reader')
  await eventually('the task is gone', async () => (await m1.peer.tasks.list()).items.length === 0)
  t.same(filesWith(plaintext, dirs), [], 'on the worker after its task has ended')

  // Overwriting one key grows the log but not the state. Past 64 MiB every manager takes a snapshot.
  const filler = Buffer.alloc(valueBytesMax, 'filler')
  const snapshots = (): string[] => filesUnder(dirs).filter((file) => /\/snapshots\/[^/]+$/.test(file))
  for (let puts = 0; puts < 100 && snapshots().length < 2; puts++) await m1.peer.kv.put('filler', filler)
  const recorded = (): Set<string | undefined> => {
    const full = snapshots().filter((file) => file.endsWith('.snapshot'))
    return new Set(full.map((file) => file.split('/raft/')[0]))
  }
  await eventually('a snapshot of each manager, which the secret’s record is in', async () => recorded().size === 2)
  t.same(filesWith(plaintext, dirs), [], 'in snapshots')

  const displayed = inspect([logged, peers.map((peer) => peer.metrics())], {
    depth: 12,
    maxArrayLength: null,
    maxStringLength: null,
    breakLength: Number.POSITIVE_INFINITY,
  })
  t.match(displayed, /skein_raft_/)
  t.notOk(hasTrace(displayed, plaintext), 'in logs and metrics')
  for (const peer of peers.reverse()) await peer.stop()
  t.same(filesWith(plaintext, dirs), [], 'after all have stopped')
})

t.test('a secret is sent only to the node whose task needs it', { timeout: 180_000 }, async (t) => {
  const m1 = await startRecordedPeer(t, { name: 'm1', availability: 'drain' })
  const join = await m1.peer.invite('worker')
  const [w1, w2] = [await startRecordedPeer(t, { name: 'w1', join }), await startRecordedPeer(t, { name: 'w2', join })]
  await m1.peer.nodes.pause('w2')
  await deploy(m1.peer, 'node.role == worker')
  await readOn(m1.peer, 'w1')
  // Give the other worker some traffic too: an assignment and a query.
  await m1.peer.nodes.activate('w2')
  await runOn(m1.peer, 'w2', { name: 'idle', task: { driver: 'inline', command: ['idle'] } })
  t.equal((await w2.peer.services.get('reader')).name, 'reader')

  for (const text of [plaintext, configText]) {
    t.ok(hasTrace(w1.recorder.bytes, text), 'the worker that needs it is sent it')
    t.notOk(hasTrace(w2.recorder.bytes, text), 'the other is not')
  }
  const { bytes } = w2.recorder
  t.ok(bytes.includes('idle') && bytes.includes('password'), 'the worker’s other traffic was recorded')

  await m1.peer.nodes.drain('w1')
  await readOn(m1.peer, 'w2')
  for (const text of [plaintext, configText]) t.ok(hasTrace(w2.recorder.bytes, text), 'once its task is there')
})
