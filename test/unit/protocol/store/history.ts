// A fixed Raft log that covers every operation and every kind of record of the cluster state store at feature level (protocol
// version) 5. golden.test.ts applies it, and hashes the log entries, snapshots and backups to detect any change in their
// encoding.
//
// The values are arbitrary samples, ordered so that the store accepts every operation. The expected digests depend on them: do
// not change them.
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { someAccess as access } from './access.js'

const [managerId, workerId, ephemeralId] = ['node00000001', 'node00000002', 'node00000003']
const [web, job, old] = ['service00001', 'service00002', 'service00003']
const settings = { heartbeatMs: 1_000, graceFactor: 3, pauseToleranceMs: 5_000, taskHistory: 5 }
const data = Uint8Array.of(1, 2, 3)
const wallMs = 1_700_000_000_000
const labels = { of: 'shop' }
const joining = { availability: 'active', labels, address: '127.0.0.1:1' } as const
const description = {
  hostname: 'h',
  os: 'linux',
  arch: 'x64',
  pid: 1,
  resources: { cpuNanos: 2e9, memoryBytes: 2 ** 30 },
  drivers: ['docker'],
}
const spec: ServiceSpec = {
  name: 'web',
  labels,
  task: {
    image: 'nginx:1',
    env: { A: 'ä' },
    container: { user: 'www', dns: { servers: ['127.0.0.1'] } },
    mounts: [{ type: 'volume', source: 'data', target: '/data', shared: false }],
    health: { http: { path: '/' } },
    secrets: [{ secret: 'password', mode: 0o400, uid: 1 }],
    configs: ['nginx'],
    networks: ['front'],
    resources: { reserve: { cpus: 0.5 }, limit: { memoryBytes: 2 ** 28, pids: 9 } },
  },
  mode: { replicas: 2 },
  ports: ['8080:80', { target: 81 }],
  routes: [{ host: 'shop.example.com' }],
  drainMs: 5,
  placement: { spread: ['node.labels.of'] },
  restart: { attemptsMax: 2 },
}
const task = { command: ['true'] }
const step = { specVersion: 2, phase: 'updating', done: 1, total: 2, failed: [2], reason: 'waits' } as const
const timetable = { expression: '* * * * *', timezone: 'UTC', missed: 'skip' } as const

const beforeLeases: readonly Op[] = [
  { op: 'cluster.found', id: 'cluster00001', access, settings },
  { op: 'service.create', id: old, spec: { name: 'old', task } },
  { op: 'service.update', id: old, spec: { name: 'old', task, restart: { when: 'none' } } },
  { op: 'cluster.level', level: 5, expect: 3, fencesFromMs: wallMs },
  { op: 'cluster.access', access: { ...access, revoked: ['x'] }, ifVersion: 1 },
  { op: 'cluster.settings', settings: { ...settings, taskHistory: 2 } },
  { op: 'node.create', id: managerId, name: 'm', role: 'manager', ...joining, raftId: 1 },
  { op: 'node.create', id: workerId, name: 'w', role: 'worker', ...joining, raftId: undefined },
  { op: 'node.create', id: ephemeralId, name: 'e', role: 'worker', ...joining, raftId: undefined, isEphemeral: true },
  { op: 'node.certify', id: ephemeralId, key: 'k2', root: 'r', notAfterMs: 2 * wallMs, before: 'k1' },
  { op: 'node.seen', id: ephemeralId, key: 'k2' },
  { op: 'node.status', id: ephemeralId, state: 'down', message: 'silent' },
  { op: 'node.status', id: managerId, state: 'ready', message: '', description },
  { op: 'secret.create', id: 'secret000001', name: 'password', labels, sealed: data },
  { op: 'secret.create', id: 'secret000002', name: 'spare', labels, sealed: data },
  { op: 'secret.update', id: 'secret000001', labels: { of: null } },
  { op: 'config.create', id: 'config000001', name: 'nginx', labels, data },
  { op: 'config.create', id: 'config000002', name: 'spare', labels, data },
  { op: 'config.update', id: 'config000001', labels: { for: 'web' } },
  { op: 'network.create', id: 'network00001', name: 'front', labels, engine: { internal: true } },
  { op: 'network.create', id: 'network00002', name: 'spare', labels },
  { op: 'registry.login', id: 'example.com', username: 'u', sealed: data },
  { op: 'registry.login', id: 'example.org', username: 'u', sealed: data },
  { op: 'service.create', id: web, spec },
  { op: 'service.proved', id: web, specVersion: 1 },
  { op: 'service.imageVolumes', id: web, specVersion: 1 },
  { op: 'tasks.create', service: web, specVersion: 1, slotFrom: 1, slotTo: 3, desired: 'running', startAfterMs: 7 },
  { op: 'tasks.assign', tasks: [1, 2], nodes: [managerId, managerId] },
  {
    op: 'tasks.observe',
    updates: [
      { task: 1, state: 'preparing', message: 'pulls' },
      { task: 2, state: 'failed', message: 'no', exitCode: 1 },
    ],
  },
  { op: 'tasks.progress', tasks: [1], message: 'half' },
  { op: 'tasks.desire', tasks: [2, 3], desired: 'shutdown' },
  { op: 'service.update', id: web, spec: { ...spec, task: { ...spec.task, image: 'nginx:2' } } },
  { op: 'rollout.step', id: web, step },
  { op: 'rollout.canary', id: web, specVersion: 2, stage: 'watching', sinceMs: 1, reason: 'ready' },
  { op: 'rollout.steer', id: web, action: 'pause' },
  { op: 'service.restart', id: web, tasks: 'all' },
  { op: 'service.preDeployed', id: web, specVersion: 3 },
  { op: 'service.certified', id: web },
  { op: 'rebalance.begin', id: web, isAutomatic: false },
  { op: 'rebalance.step', id: web, specVersion: 3, moved: 1, moves: [{ task: 1, node: workerId }], desired: 'running' },
  { op: 'rebalance.end', id: web, moved: 1, reason: 'failed' },
  {
    op: 'service.shortage',
    id: web,
    shortage: { tasks: 1, nodes: 1, cpus: 0.5, memoryBytes: 9, generic: { gpu: 1 }, driver: 'docker', constraints: [] },
  },
  { op: 'service.ensured', name: 'web', ensured: { digests: ['d'], replicas: 2 } },
  { op: 'service.create', id: job, spec: { name: 'job', task, mode: { job: {}, schedule: { cron: '@daily' } } } },
  { op: 'job.start', id: job, specVersion: 1, wallMs, forMs: wallMs },
  { op: 'job.record', id: job, specVersion: 2, run: { specVersion: 2, state: 'failed', why: 'no', exitCode: 1 } },
  { op: 'job.skip', id: job, specVersion: 2, times: { fromMs: 1, toMs: 2, why: 'busy' } },
  { op: 'volume.adopt', name: 'found', node: workerId },
  { op: 'volume.bind', name: 'moved', node: managerId, hasData: true, awaits: 'creation' },
  { op: 'volume.mark', name: 'moved', node: managerId, mark: 'x' },
  { op: 'node.update', id: workerId, availability: 'drain', labels: { zone: 'eu' } },
  { op: 'node.drain', id: workerId, timeoutMs: 0, isHolding: true },
  { op: 'node.drained', id: workerId, untilMs: wallMs, stopped: ['web.1'], isExpired: true },
  { op: 'node.desire', id: workerId, role: 'manager' },
  { op: 'node.become', id: workerId, role: 'manager', raftId: 2 },
  { op: 'events.add', events: [{ kind: 'task', action: 'failed', name: 'web.2', detail: 'no', lines: ['a'] }] },
]

/** A lease's id consists of its nonce and the log index of its `lease.open`. */
const lease = `n.${beforeLeases.length + 3}`
/** The log index at which the state machine `a` is opened below. */
const opened = beforeLeases.length + 20

/** Each operation is one command at the next index, from 1. */
export const history: readonly Op[] = [
  ...beforeLeases,
  { op: 'service.create', id: 'service00009', spec: { name: 'auto', task: { image: 'app' }, autoscale: { min: 0, max: 3 } } },
  {
    op: 'service.autoscaled',
    id: 'service00009',
    version: beforeLeases.length + 1,
    from: 1,
    to: 3,
    reason: 'busy',
    obstacle: { kind: 'max', text: 'full' },
  },
  { op: 'lease.open', wallMs, nonce: 'n', node: managerId, epoch: 1, address: '', ttlMs: 5_000 },
  { op: 'claim.ask', wallMs, ticket: 't1', lease, name: 'nightly', kind: 'schedule', ifFree: false, timetable },
  { op: 'claim.ask', wallMs, ticket: 't2', lease, name: 'lock', kind: 'lock', ifFree: true },
  { op: 'run.start', wallMs, ticket: 't1', forMs: wallMs + 60_000 },
  { op: 'run.end', wallMs, ticket: 't1', fence: 1, error: 'no' },
  { op: 'run.succeed', wallMs, name: 'nightly', ticket: 't1', fence: 1 },
  { op: 'run.skip', wallMs, ticket: 't1', fromMs: 1, toMs: 2, why: 'busy' },
  { op: 'kv.put', key: 'plain', value: data },
  { op: 'kv.put', key: 'größer', value: new Uint8Array(300), ifVersion: 'absent' },
  { op: 'kv.put', key: 'held', value: data },
  { op: 'kv.lifetime', key: 'held', ttlMs: 9, lease },
  { op: 'kv.check', key: 'plain', value: data },
  { op: 'kv.increment', key: 'count', by: -2, ttlMs: 9 },
  { op: 'kv.increment', key: 'brief', by: 1, ttlMs: 0 },
  { op: 'kv.expire', count: 5 },
  { op: 'kv.delete', key: 'absent' },
  { op: 'machine.open', name: 'b' },
  { op: 'machine.open', name: 'a', version: 1 },
  { op: 'machine.version', name: 'a', version: 2 },
  { op: 'machine.piece', name: 'a', checkpoint: 'c', index: opened, number: 0, data },
  { op: 'machine.switch', name: 'a', checkpoint: 'c', pieces: 1, version: 2 },
  { op: 'machine.append', name: 'a', data, version: 2 },
  { op: 'machine.append', name: 'b', data },
  { op: 'machine.digest', name: 'a', digest: { from: opened, to: opened, value: 7, by: 'm' } },
  { op: 'tasks.remove', tasks: [3] },
  { op: 'nodes.forget', nodes: [ephemeralId] },
  { op: 'secret.remove', id: 'secret000002' },
  { op: 'config.remove', id: 'config000002' },
  { op: 'network.remove', id: 'network00002' },
  { op: 'registry.logout', id: 'example.org' },
  { op: 'webhook.set', receiver: 'a', sealed: data },
  {
    op: 'webhook.delivered',
    receiver: 'a',
    began: [{ id: 'p', kind: 'job', severity: 'warning', title: 't', sinceMs: 1 }],
    ended: [],
  },
  { op: 'webhook.remove' },
  { op: 'host.checked', node: workerId, findings: [{ check: 'names', text: 't', remedy: 'r' }] },
  { op: 'volume.forget', name: 'found' },
  { op: 'claim.drop', wallMs, ticket: 't2' },
  { op: 'machine.remove', name: 'b' },
  { op: 'service.retire', id: old },
  { op: 'service.remove', id: web },
  { op: 'queue.configure', queue: 'mail', isPaused: false, settings: { concurrencyMax: 9, keepMs: null } },
  { op: 'queue.add', queue: 'mail', jobs: [...'abcdef'].map((id, at) => [id, data, 0, -at, at > 3 ? 'g' : '', [2, 5, 9, 0]]) },
  { op: 'queue.exchange', queue: 'mail', lease, turn: '1', ends: [], take: 9 },
  {
    op: 'queue.exchange',
    queue: 'mail',
    lease,
    turn: '2',
    take: 0,
    ends: [
      { id: 'a', turn: '1', outcome: 'completed', result: data, keys: { checks: [], writes: [{ key: 'sent', increment: 1 }] } },
      { id: 'b', turn: '1', outcome: 'completed', keys: { checks: [{ key: 'sent', version: 'absent' }], writes: [] } },
      { id: 'c', turn: '1', outcome: 'final', error: 'no' },
    ],
  },
  { op: 'queue.retry', queue: 'mail', count: 9 },
  { op: 'queue.purge', queue: 'mail', states: ['completed'], count: 9 },
  { op: 'queue.tidy', queue: 'mail', count: 9 },
  { op: 'lease.end', wallMs, lease },
  { op: 'node.remove', id: workerId },
  { op: 'cluster.recover', keep: managerId },
]
