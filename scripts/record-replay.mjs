// Records the logs and expected digests of test/cluster/protocol/store/replay.test.ts.
// An earlier release encodes and applies every entry.
// usage: node scripts/record-replay.mjs DIR, where DIR is a built checkout of that release. Build this checkout first.
import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { gzipSync } from 'node:zlib'

/** Each feature level is recorded by one release. */
const scopes = {
  '0.6.0': { levels: [1, 2, 3, 4, 5, 6], taskLevels: [4, 6], writers: ['0.4.0', '0.5.0', '0.6.0'] },
  '0.7.0': { levels: [7], taskLevels: [7], writers: ['0.7.0'] },
  '0.8.0': { levels: [8], taskLevels: [8], writers: ['0.8.0'] },
  '0.9.0': { levels: [9], taskLevels: [9], writers: ['0.9.0'] },
  '0.10.0': { levels: [10], taskLevels: [10], writers: ['0.10.0'] },
}

const root = join(import.meta.dirname, '..')
const dist = resolve(process.argv[2] ?? '', 'dist')
const load = (path) => import(pathToFileURL(join(dist, path)))
const { releaseLevel, releaseVersion } = await load('lib/base/version.js')
const scope = scopes[releaseVersion]
assert(scope, `name a built checkout of release ${Object.keys(scopes).join(' or ')}`)
const replay = 'test/cluster/protocol/store/replay.js'
cpSync(join(root, 'dist', replay), join(dist, replay))
const { replayDirectory, replayEntries } = await load(replay)
const { applyCommand } = await load('lib/protocol/store/apply.js')
const { decodeCommand, encodeCommand } = await load('lib/protocol/store/command-codec.js')
const { Tables } = await load('lib/protocol/store/tables.js')
// Releases before 0.9.0 have this function under another name and path.
const resolveServiceOps =
  releaseLevel < 9
    ? (await load('lib/protocol/store/nouns/service/decide.js')).decide
    : (await load('lib/protocol/store/resources/service/decide.js')).resolveServiceOps
// Releases before 0.10.0 have no folder for unit tests.
const helpers = releaseLevel < 10 ? 'test/protocol/store' : 'test/unit/protocol/store'
const { found, node, put } = await load(`${helpers}/harness.js`)
const { history } = await load(`${helpers}/history.js`)

const [a, b, id] = ['node00000001', 'node00000002', 'service00001']
const mounts = [{ type: 'volume', source: 'data', target: '/data' }]
const spec = (version) => ({ name: 'web', task: { image: `web:${version}`, mounts } })
const placed = [
  { op: 'service.create', id, spec: spec(1) },
  { op: 'tasks.create', service: id, specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'running' },
  { op: 'tasks.assign', tasks: [1], nodes: [a] },
]
/** Stores the verdict on the first version. */
const update = { op: 'service.update', id, spec: spec(2) }
const observe = (state, message) => ({ op: 'tasks.observe', updates: [{ task: 1, state, message }] })

// Each list includes near misses, because 0.6.0 matches some messages exactly and others by prefix.
const exits = [
  'exited with 1',
  'stopped before it started',
  'stopped before it started; more',
  'assigned node no longer meets constraints',
  'assigned node no longer meets constraints; more',
  'the peer restarted',
  'the peer restarted; more',
  'the peer stopped',
  'the peer stopped; more',
  'its Docker engine stopped or restarted',
  'its Docker engine stopped or restarted; more',
  'node a is gone',
  'node a is gone, more',
  'evicted: no memory',
]
const probes = [
  '',
  'starting',
  'starting; its health check allows 60 s',
  'fails its health check',
  'fails its health check: its program has exited',
  'not ready',
  'not ready: 503',
  'not ready: refused',
  'not started yet: pulling',
  'not started yet: no node',
]
const departures = ['stopped', 'stopped; its containers keep running', 'left the cluster', 'its process died', 'silent', '']

const logs = []
for (const level of scope.taskLevels) await recordTasks(level)
for (const level of scope.levels) await recordNodesAndRequests(level)
await recordTransfers(releaseLevel)
const operations = history.filter(({ op }) => !op.startsWith('cluster.')).map((op) => ({ ...op, mayFail: true }))
await record(
  releaseLevel,
  'every operation twice',
  operations.flatMap((op) => [op, op]),
)
await record(releaseLevel, 'every operation in reverse order', operations.toReversed())
if (releaseLevel >= 7) await recordAdditionsOfLevel7(releaseLevel)
if (releaseLevel >= 8) await recordAdditionsOfLevel8(releaseLevel)
if (releaseLevel >= 9) await recordAdditionsOfLevel9(releaseLevel)
if (releaseLevel >= 10) await recordAdditionsOfLevel10(releaseLevel)

const directories = {}
for (const name of [...scope.levels.map((n) => `format-${n}`), ...scope.writers.map((each) => `written-by-${each}.tgz`)]) {
  const scratch = mkdtempSync(join(tmpdir(), 'skein-replay-'))
  directories[name] = await replayDirectory(join(root, 'test/data', name), scratch)
  rmSync(scratch, { recursive: true })
}
writeFileSync(join(root, `test/data/replayed-by-${releaseVersion}.json.gz`), gzipSync(JSON.stringify({ directories, logs })))
console.log(`recorded ${logs.length} logs with ${logs.flatMap(({ entries }) => entries).length} entries`)

async function recordTasks(level) {
  for (const state of ['shutdown', 'failed', 'rejected', 'orphaned'])
    for (const message of exits) await record(level, `task ${state}: ${message}`, [...placed, observe(state, message), update])
  for (const state of ['starting', 'running'])
    for (const first of probes) {
      const changes = probes.flatMap((next) => [observe(state, next), observe(state, first)])
      await record(level, `task ${state}: ${first}`, [...placed, observe(state, first), ...changes, update])
    }
  const progress = { op: 'tasks.progress', tasks: [1], message: 'pulling web:1' }
  const waiting = [observe('preparing', 'waits for its data: missing'), progress]
  await record(level, 'task on a removed node', [...placed, ...waiting, { op: 'node.remove', id: a }, update])
}

async function recordNodesAndRequests(level) {
  const status = (state, message) => ({ op: 'node.status', id: a, state, message })
  await record(
    level,
    'nodes leave or are lost',
    departures.flatMap((message) => [status('down', message), status('ready', '')]),
  )
  const conflict = { ...put('key'), ifVersion: 'absent', requestId: 'refused', mayFail: true }
  await record(level, 'reused request ids', [
    ...[put('key'), put('key'), put('key', 'changed'), put('other'), { op: 'node.remove', id: b }].map((op) => ({
      ...op,
      requestId: 'accepted',
    })),
    conflict,
    { op: 'kv.delete', key: 'key' },
    conflict,
    { ...conflict, key: 'other' },
  ])
}

async function recordTransfers(level) {
  const [from, to] = [a, b].map((node) => ({ node, nodeName: node }))
  const bind = { op: 'volume.bind', name: 'data', node: a, hasData: true }
  const move = { op: 'transfer.begin', id: 't', kind: 'move', names: ['data'], parts: [{ source: 'data' }], from, to }
  const upload = { op: 'spare.upload', id: 'u', name: 'data', to: from }
  const restore = (saved) => [
    upload,
    { ...upload, sizeBytes: 1 },
    {
      ...move,
      kind: 'restore',
      spare: 'u',
      to: from,
      parts: [{ source: 'data', overwrites: true }],
      safeguards: { isStaged: false, saved },
    },
  ]
  const sync = { op: 'transfer.step', id: 't', from: 'preparing', to: 'syncing' }
  const endLeg = (pass) => ({ op: 'transfer.endLeg', id: 't', pass, sizeBytes: 1 })
  const finish = { op: 'transfer.finish', id: 't', pass: 1, marks: {} }
  const refused = [bind, { ...move, id: 'second' }, { ...finish, pass: 9 }].map((op) => ({ ...op, mayFail: true }))
  await record(level, 'move', [bind, move, sync, ...refused, finish, bind])
  await record(level, 'copy of a volume that is bound again', [bind, { ...move, kind: 'copy' }, sync, bind])
  await record(level, 'copy that cannot begin', [bind, { ...move, kind: 'copy', failure: 'no node' }])
  for (const as of ['failed', 'cancelled'])
    for (const delay of ['', 'the node is down'])
      for (const reason of ['', 'the disk is full']) {
        const stop = (pass) => [
          { op: 'transfer.report', id: 't', pass, reason: delay },
          { op: 'transfer.abandon', id: 't', as, reason },
        ]
        const name = `${as} with "${reason}" after "${delay}"`
        await record(level, `move ${name}`, [bind, move, sync, ...stop(1)])
        await record(level, `restore ${name}`, [bind, ...restore([]), sync, ...stop(1)])
        await record(level, `revertible restore ${name}`, [bind, ...restore(['data']), sync, endLeg(1), ...stop(2), endLeg(3)])
      }
}

async function recordAdditionsOfLevel7(level) {
  const { parseTaskText } = await load('lib/model/legacy-text/tasks.js')
  for (const [state, messages] of Object.entries({ failed: exits, running: probes }))
    for (const text of messages) {
      // The message says something else, so only the reason can decide.
      const updates = [{ task: 1, state, message: 'other words', reason: parseTaskText(text) }]
      await record(level, `task ${state} with the reason of: ${text}`, [...placed, { op: 'tasks.observe', updates }, update])
    }
  const attempt = (fingerprints) => ({ ...put('key'), requestId: 'same', fingerprints, mayFail: true })
  await record(level, 'fingerprints of requests', [[1, 2], [1], [2], [3], undefined].map(attempt))
  const stop = (is) => [
    { op: 'node.shutdown', id: a, isShuttingDown: is },
    { op: 'node.stopping', id: a, isStopping: is },
  ]
  await record(level, 'a host shuts down and returns', [...placed, ...stop(true), ...stop(false)])
  const routed = (version) => ({ ...spec(version), ports: [{ target: 80 }], routes: [{ host: `v${version}.test` }] })
  await record(level, 'a route changes with its version', [
    { ...placed[0], spec: routed(1) },
    ...placed.slice(1),
    observe('running', ''),
    { ...update, spec: routed(2) },
    { op: 'routes.release', id },
    { op: 'service.remove', id },
  ])
}

async function recordAdditionsOfLevel8(level) {
  await record(level, 'a service is stopped, changed and started', [
    ...placed,
    observe('running', ''),
    { op: 'service.unobserved', id, specVersion: 1 },
    { op: 'service.stop', id, by: 'admin' },
    observe('shutdown', ''),
    { ...update, mayFail: true },
    { op: 'service.start', id, isChanged: true },
  ])
  await record(level, 'the cache is resized', [{ op: 'cache.configure', cacheBytes: 2 ** 22 }])
  const network = 'network00001'
  await record(level, 'a task on a network with a subnet', [
    { op: 'network.create', id: network, name: 'back', labels: {}, engine: { subnet: '10.192.0.0/24' } },
    { ...placed[0], spec: { name: 'web', task: { image: 'web:1', networks: ['back'] } } },
    ...placed.slice(1),
    observe('running', ''),
    { op: 'node.remove', id: a },
    { op: 'service.remove', id },
    { op: 'network.remove', id: network },
  ])
}

async function recordAdditionsOfLevel9(level) {
  const stalled = (isStalled) => ({ op: 'node.stalled', id: a, isStalled })
  await record(level, 'a disk hangs and recovers', [...placed, stalled(true), stalled(false)])
  const rotated = (role) => ({ op: 'cluster.tokenRotated', role, wallMs: 5 })
  await record(level, 'the join tokens are rotated', ['manager', 'worker'].map(rotated))
  const trial = (specVersion) => ({ op: 'rollout.trial', id, specVersion, slots: [1] })
  await record(level, 'a version is tried in one slot', [...placed, observe('running', ''), update, trial(1), trial(2)])

  const { modeLabels } = await load('lib/model/stacks/stack-mode.js')
  await record(level, 'containers are discarded in Compose mode', [
    { ...placed[0], spec: { ...spec(1), labels: { [modeLabels.mode]: 'compose' } } },
    ...placed.slice(1),
    { op: 'service.discardContainers', id },
  ])

  const migration = { ...placed[0], spec: { ...spec(1), restart: { when: 'none' } } }
  const dependsOn = [{ service: 'web', condition: 'service_completed_successfully' }]
  const dependent = { op: 'service.create', id: 'service00002', spec: { name: 'app', task: { image: 'app:1' }, dependsOn } }
  const start = { op: 'service.start', id, isChanged: false }
  const stop = [...placed.slice(1), observe('running', ''), { op: 'service.stop', id, by: 'admin' }, start]
  await record(level, 'a migration is stopped', [migration, dependent, ...stop])
  const cancel = { op: 'migration.cancel', id, specVersion: 1 }
  await record(level, 'a migration is cancelled before it begins', [migration, dependent, placed[1], cancel])
  await record(level, 'a migration that has begun is not cancelled', [migration, dependent, ...placed.slice(1), cancel])

  const { checksumOf } = await load('lib/model/data/known-backups.js')
  const remember = (atMs, saved = []) => ({ op: 'backups.remember', backup: { run: `run${atMs}`, target: 't', atMs, saved } })
  await record(level, "a volume's last backup outlives later ones", [
    { op: 'volume.bind', name: 'data', node: a, hasData: true },
    remember(1, [checksumOf({ binding: 'data' })]),
    ...Array.from({ length: 31 }, (_, at) => remember(at + 2)),
  ])

  const network = 'network00001'
  const healthy = { port: 7471, obstacle: '', clashes: [], unreachable: [] }
  const report = (node, more) => ({
    op: 'routed.report',
    node,
    report: { ...healthy, publicKey: `key of ${node}`, confirmed: 1_000, ...more },
  })
  await record(level, 'a task on a routed network', [
    { op: 'routed.pool', routedPool: '10.64.0.0/12' },
    { op: 'network.create', id: network, name: 'back', labels: {}, routedSubnet: '10.64.0.0/20' },
    report(a),
    report(b),
    { ...report(b, { publicKey: `key of ${a}` }), mayFail: true },
    { ...placed[0], spec: { name: 'web', task: { image: 'web:1', networks: ['back'] } } },
    ...placed.slice(1),
    observe('running', ''),
    report(b, { unreachable: [a] }),
    report(b),
    observe('failed', 'exited with 1'),
    { op: 'node.remove', id: a },
    { op: 'service.remove', id },
    { op: 'network.remove', id: network },
    report(b),
  ])
}

async function recordAdditionsOfLevel10(level) {
  const running = [...placed, observe('running', '')]
  const expect = (ifVersion) => ({ op: 'service.expect', id, ifVersion })
  const restart = { op: 'service.restart', id, tasks: 'all' }
  await record(level, 'a service is restarted twice', [...running, { ...expect(1), mayFail: true }, expect(2), restart, restart])
  const step = { specVersion: 2, phase: 'updating', done: 0, total: 1, failed: [], reason: 'waits', awaitsMember: true }
  await record(level, 'an update waits for a member', [...running, update, { op: 'rollout.step', id, step }])

  const { parseTaskText } = await load('lib/model/legacy-text/tasks.js')
  const reason = { ...parseTaskText('exited with 1'), workingDir: '/srv' }
  const failed = { op: 'tasks.observe', updates: [{ task: 1, state: 'failed', message: 'exited with 1', reason }] }
  for (const at of [level - 1, level]) await record(at, 'a failed process names its working directory', [...running, failed])

  const lease = 'n.2'
  const open = { op: 'lease.open', wallMs: 5, nonce: 'n', node: a, epoch: 1, address: '', ttlMs: 60_000 }
  const states = ['registered', 'running', 'releasing'].map((state) => ({ op: 'lease.lastWork', lease, state }))
  await record(level, "an app's last work", [open, ...states])
  const exchange = (turn, take, ends) => ({ op: 'queue.exchange', queue: 'mail', lease, turn, take, ends })
  await record(level, 'a job is postponed', [
    open,
    { op: 'queue.add', queue: 'mail', jobs: [['a', Uint8Array.of(1), 0, 0, '', [2, 5, 9, 0]]] },
    exchange('1', 1, []),
    exchange('2', 1, [{ id: 'a', turn: '1', outcome: 'released', delayMs: 500 }]),
    exchange('3', 1, []),
  ])

  const network = 'network00001'
  await record(level, 'the MTU of a routed network changes', [
    { op: 'network.create', id: network, name: 'back', labels: {}, routedSubnet: '10.64.0.0/20' },
    { op: 'routed.mtu', id: network, mtu: 1_300 },
    { op: 'routed.mtu', id: 'network00002', mtu: 1_300 },
  ])

  const { checksumOf, checksumOfOutput } = await load('lib/model/data/known-backups.js')
  const remember = (atMs, saved = []) => ({ op: 'backups.remember', backup: { run: `run${atMs}`, target: 't', atMs, saved } })
  await record(level, "a command's last output outlives later backups", [
    { op: 'volume.bind', name: 'data', node: a, hasData: true },
    remember(1, [checksumOfOutput({ binding: 'data' })]),
    ...Array.from({ length: 31 }, (_, at) => remember(at + 2, [checksumOf({ binding: 'data' })])),
  ])

  const partial = { selection: ['web'], isSound: false, awaitsOthers: true }
  const replaced = { outcome: 'succeeded', reason: '' }
  const begin = { op: 'release.begin', stack: 'shop', id: 'r', by: 'admin', since: 1, scaled: [], replaced }
  await record(level, 'a release with a message awaits other services', [{ ...begin, message: 'abc', partial }])

  // A leader raises each older cluster to this level in one step.
  const rise = { op: 'cluster.level', level, expect: 3, fencesFromMs: 1_700_000_000_000 }
  for (let from = 1; from < level; from++) await record(from, `the level rises to ${level}`, [...running, rise, update])
}

/** Each step is one entry, a second after the previous one. It must succeed unless it has `mayFail`. */
async function record(level, name, steps) {
  const tables = new Tables()
  const entries = []
  const append = (ops, requestId = `r${entries.length}`, fingerprints = undefined) => {
    const entry = encodeCommand({ requestId, fingerprints, atMs: 1_700_000_000_000 + entries.length * 1_000, by: 'leader', ops })
    entries.push(Buffer.from(entry).toString('hex'))
    return applyCommand(tables, decodeCommand(entry), entries.length, 1).outcome
  }
  assert(append([found, ...(level > 1 ? [{ op: 'cluster.level', level }] : []), ...node(a), ...node(b)]).ok)
  for (const { requestId, fingerprints, mayFail, ...op } of steps) {
    const outcome = append(resolved(tables, op), requestId, fingerprints)
    assert(outcome.ok || mayFail, `${name}: ${op.op}: ${outcome.message}`)
  }
  logs.push({ name: `level ${level}: ${name}`, entries, digest: await replayEntries(entries, 'memory') })
}

/** An operation that the leader would refuse is logged as it is, so that apply refuses it and remembers the error. */
function resolved(tables, op) {
  try {
    return resolveServiceOps(tables, [op])
  } catch {
    return [op]
  }
}
