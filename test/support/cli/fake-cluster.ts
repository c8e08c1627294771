/**
 * A fake of the public `Cluster` client for the CLI's tests, with builders for services, tasks and nodes. It records calls and
 * schedules nothing.
 */
import type { Clock } from '../../../lib/base/clock.js'
import { SkeinError } from '../../../lib/base/errors.js'
import { silentLogger } from '../../../lib/base/logger.js'
import { type ClientDeps, callsOver } from '../../../lib/control/client/calls.js'
import { workflowsOver } from '../../../lib/control/client/workflows.js'
import { diagnose } from '../../../lib/features/problems/doctor/doctor.js'
import { stacksClient } from '../../../lib/features/stacks/client.js'
import type { DialReport } from '../../../lib/model/nodes/dials.js'
import { OptionWarnings } from '../../../lib/model/option-warnings.js'
import type { ServiceSpec } from '../../../lib/model/spec/service.js'
import type { CertificateAuthority } from '../../../lib/protocol/contract/authority.js'
import type { Cluster } from '../../../lib/protocol/contract/cluster.js'
import type { ControlCaller } from '../../../lib/protocol/contract/control.js'
import type { ConfigWithData, Secret } from '../../../lib/protocol/contract/data/payloads.js'
import type { LogLine } from '../../../lib/protocol/contract/insight/logs.js'
import type { Problem } from '../../../lib/protocol/contract/insight/problems.js'
import type { Endpoint, Network } from '../../../lib/protocol/contract/networks.js'
import type { Node } from '../../../lib/protocol/contract/nodes.js'
import type { List } from '../../../lib/protocol/contract/objects.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'
import type { Status } from '../../../lib/protocol/contract/status.js'
import type { Task, Why } from '../../../lib/protocol/contract/tasks.js'
import type { Progress } from '../../../lib/protocol/contract/watch.js'
import { clusterOver } from '../cluster-over.js'
import { type FakeHandlers, fakeReleaseHandlers } from './fake-releases.js'

/**
 * A fake cluster's objects, and the calls made to it. Every response is built from this state, which tests may change at any
 * time.
 */
export interface FakeState {
  services: Service[]
  tasks: Task[]
  nodes: Node[]
  secrets: Secret[]
  configs: ConfigWithData[]
  networks: Network[]
  endpoints: Endpoint[]
  kv: Map<string, { value: Uint8Array; version: number }>
  authority: CertificateAuthority
  logs: LogLine[]
  backup: Uint8Array[]
  /** Replaces `logs` when set. */
  logLines: (() => AsyncIterable<LogLine>) | undefined
  status: Status
  /** The results of test connections between the nodes. */
  dials: DialReport
  problems: Problem[]
  /** The explanation that `tasks.why` gives for any task. */
  why: Omit<Why, 'task'>
  /** Marks lists as coming from a manager without a quorum. */
  stale: boolean
  /** The progress of a service's rollout, by service name. Throw from the iterator to make the rollout fail. */
  converge: (service: string, signal: AbortSignal | undefined) => AsyncIterable<Progress>
  /** The progress of a removed service or a drained node, by id. */
  ends: (id: string) => AsyncIterable<Progress>
  /** Errors to throw, by method name, such as `services.create`. */
  failures: Map<string, Error>
  readonly calls: { readonly method: string; readonly args: readonly unknown[] }[]
  /** The names passed to `cluster.namespace()`. The fake has the same objects in every namespace. */
  readonly namespacesRequested: string[]
}

const unmeasured = () => Promise.reject(new Error('the fake cluster measures nothing'))

const nothing: List<never> = { items: [], version: 7, stale: false }

const day = new Date('2026-01-31T12:00:00.000Z')
export const epochMs = day.getTime()

export function meta(id: string, version = 1): { id: string; version: number; createdAt: Date; updatedAt: Date } {
  return { id, version, createdAt: day, updatedAt: day }
}

export function fakeService(name: string, more: Partial<Service> = {}): Service {
  const spec: ServiceSpec = { name, task: { command: ['node', 'server.mjs'] } }
  return { ...meta(`id-${name}`), name, spec, specVersion: 1, desired: 1, running: 1, ...more }
}

export function fakeTask(service: string, slot: number, more: Partial<Task> = {}): Task {
  return {
    ...meta(`id-${service}.${slot}.${more.generation ?? 1}`),
    name: `${service}.${slot}`,
    service: `id-${service}`,
    serviceName: service,
    slot,
    generation: 1,
    specVersion: 1,
    node: 'id-m1',
    nodeName: 'm1',
    desired: 'running',
    observed: 'running',
    why: 'started',
    exitCode: undefined,
    current: true,
    exhausted: false,
    finished: false,
    away: false,
    ...more,
  }
}

export function fakeNode(name: string, more: Partial<Node> = {}): Node {
  return {
    ...meta(`id-${name}`),
    name,
    role: 'manager',
    becoming: undefined,
    availability: 'active',
    state: 'ready',
    why: '',
    leader: false,
    raft: 'voter',
    address: '127.0.0.1:7946',
    labels: {},
    description: {
      hostname: 'host',
      os: 'linux',
      arch: 'x64',
      pid: 1,
      resources: { cpuNanos: 4e9, memoryBytes: 8 * 1024 ** 3 },
      drivers: ['process'],
      software: { version: '0.10.0', level: 10 },
    },
    reserved: { cpus: 0.5, memoryBytes: 64 * 1024 ** 2 },
    tasks: 1,
    load: undefined,
    ...more,
  }
}

export function fakeState(): FakeState {
  return {
    services: [],
    tasks: [],
    nodes: [],
    secrets: [],
    configs: [],
    endpoints: [],
    networks: [{ ...meta('default'), name: 'default', labels: {} }],
    kv: new Map(),
    authority: { roots: [{ digest: 'ab'.repeat(32), state: 'trusted', notAfter: new Date(0) }], waitingFor: [] },
    logs: [],
    dials: { dials: [], untried: [], answering: [] },
    problems: [],
    backup: [],
    logLines: undefined,
    status: {
      cluster: 'cluster1',
      node: 'id-m1',
      name: 'm1',
      role: 'manager',
      leading: true,
      term: 3,
      leader: 'id-m1',
      leaderName: 'm1',
      commitIndex: 40,
      appliedIndex: 39,
      level: 10,
      quorum: { voters: 3, reachable: 3, mayLose: 1 },
      stale: false,
    },
    why: { text: 'it runs', history: [] },
    stale: false,
    async *converge() {
      yield { desired: 1, running: 0, phase: 'rolling', slots: [{ slot: 1, state: 'starting', node: 'm1', why: '' }] }
      yield { desired: 1, running: 1, phase: 'verifying', slots: [{ slot: 1, state: 'running', node: 'm1', why: 'started' }] }
      yield { desired: 1, running: 1, phase: 'converged', slots: [{ slot: 1, state: 'running', node: 'm1', why: 'started' }] }
    },
    async *ends() {},
    failures: new Map(),
    calls: [],
    namespacesRequested: [],
  }
}

function needsPeers(): never {
  throw new Error('this call is tested against real peers')
}

/** An in-memory Cluster that is realistic enough to test the command line without peers. */
export function fakeCluster(state: FakeState, clock: Clock): Cluster {
  const caller = fakeCaller(state, () => deps)
  const faked = withFakes(clusterOver(caller, clock), fakeMembers(state))
  const deps: ClientDeps = {
    ...callsOver(caller, clock, new OptionWarnings(silentLogger)),
    logger: silentLogger,
    get cluster(): Cluster {
      return cluster
    },
  }
  // Starts from the real client, and replaces its basic calls with fakes. Multi-step operations, such as a deploy, are the real
  // code running on those fakes.
  const cluster: Cluster = {
    ...faked,
    ...workflowsOver(deps, faked.services),
    ...stacksClient(deps),
    doctor: (o) => diagnose(deps, o, { ...cluster, transfers: async () => nothing }),
    namespace(name) {
      state.namespacesRequested.push(name)
      return fakeCluster(state, clock) as ReturnType<Cluster['namespace']>
    },
    locks: { acquire: needsPeers, tryAcquire: needsPeers, with: needsPeers, list: needsPeers },
    duties: { list: needsPeers, run: needsPeers, release: needsPeers, evict: needsPeers },
    singleton: needsPeers,
    cron: needsPeers,
  }
  return cluster
}

type Fakes = { [Name in keyof Cluster]?: Cluster[Name] extends CallableFunction ? Cluster[Name] : Partial<Cluster[Name]> }

/** A method without a fake stays real, and so fails with the name of the RPC that `fakeCaller` lacks. */
function withFakes(real: Cluster, fakes: Fakes): Cluster {
  const members = Object.entries(fakes).map(([name, fake]) => [
    name,
    typeof fake === 'function' ? fake : { ...real[name as keyof Cluster], ...fake },
  ])
  return { ...real, ...Object.fromEntries(members) }
}

/** Handles the RPCs of the real client methods, which are used wherever `fakeMembers` has no replacement. */
function fakeCaller(state: FakeState, deps: () => ClientDeps): ControlCaller {
  const handlers: FakeHandlers = {
    ...fakeReleaseHandlers(deps, () => state.services),
    // The fake has no registry, so every tag stays as it is.
    'images.pin': ({ spec }) => spec,
    'nodes.dials': () => state.dials,
    'stacks.survey': () => nothing,
    'stacks.unnamedVolumes': () => ({ items: [], unchecked: [] }),
    'volumes.reserve': () => null,
    'volumes.list': () => nothing,
    'volumes.copies': () => nothing,
    'blobs.check': () => ({ lost: { count: 0, first: [] }, single: { count: 0, first: [] } }),
    'backups.status': () => ({ stale: false }),
  }
  return {
    async call(method, params) {
      const handler = handlers[method]
      if (handler !== undefined) return (await handler(params)) as never
      if (method.startsWith('queues.')) return await unmeasured()
      throw new Error(`the fake cluster has no ${method}`)
    },
    stream: needsPeers,
  }
}

function fakeMembers(state: FakeState): Fakes {
  const recordCall = (method: string, ...args: readonly unknown[]): void => {
    state.calls.push({ method, args })
    const failure = state.failures.get(method)
    if (failure !== undefined) throw failure
  }
  const listOf = <T>(items: readonly T[]): List<T> => ({ items, version: 7, stale: state.stale })
  const find = <T extends { readonly id: string; readonly name: string }>(kind: string, items: readonly T[], ref: string): T => {
    const found = items.find(({ id, name }) => id === ref || name === ref)
    if (found === undefined) throw new SkeinError('ERR_SKEIN_NOT_FOUND', `no ${kind} "${ref}"`, { kind, ref })
    return found
  }
  const put = (service: Service): Service => {
    state.services = [...state.services.filter(({ id }) => id !== service.id), service]
    return service
  }
  const lines = async function* (): AsyncGenerator<LogLine> {
    yield* state.logLines?.() ?? state.logs
  }
  return {
    namespaces: {
      check: async () => [],
    },
    async *backup({ passphrase }) {
      recordCall('backup', passphrase)
      yield* state.backup
    },
    services: {
      sendFiles: async (spec) => spec,
      versions: async () => [],
      async create(spec) {
        recordCall('services.create', spec)
        return put(fakeService(spec.name, { spec, desired: spec.mode?.replicas ?? 1, running: 0 }))
      },
      async get(ref: string) {
        recordCall('services.get', ref)
        return find('service', state.services, ref)
      },
      async list(filter) {
        recordCall('services.list', filter)
        const wanted = Object.entries(filter?.labels ?? {})
        return listOf(state.services.filter(({ spec }) => wanted.every(([key, value]) => spec.labels?.[key] === value)))
      },
      async remove(ref: string) {
        recordCall('services.remove', ref)
        const { id } = find('service', state.services, ref)
        state.services = state.services.filter((service) => service.id !== id)
      },
      async update(ref: string, change) {
        const service = find('service', state.services, ref)
        return put({ ...service, spec: change(service.spec) })
      },
      async replace(ref: string, spec, version) {
        recordCall('services.replace', ref, spec, version)
        return put({ ...find('service', state.services, ref), spec, desired: spec.mode?.replicas ?? 1 })
      },
      async scale(ref: string, replicas) {
        recordCall('services.scale', ref, replicas)
        return put({ ...find('service', state.services, ref), desired: replicas })
      },
      async restart(ref: string) {
        recordCall('services.restart', ref)
        return find('service', state.services, ref)
      },
      converge(ref: string, o) {
        recordCall('services.converge', ref, o)
        return state.converge(find('service', state.services, ref).name, o?.signal)
      },
      logs(ref: string, o) {
        recordCall('services.logs', ref, o)
        return lines()
      },
      async endpoints(ref: string) {
        recordCall('services.endpoints', ref)
        const { id } = find('service', state.services, ref)
        return listOf(state.endpoints.filter(({ service }) => service === id))
      },
    },
    usage: { get: unmeasured, tasks: unmeasured, history: unmeasured },
    jobs: {
      run() {
        throw new Error('test/cluster/control/orchestrator/jobs.test.ts runs jobs on a real cluster')
      },
    },
    tasks: {
      exec: () => Promise.reject(new Error('the fake cluster runs no commands')),
      stats: unmeasured,
      containers: unmeasured,
      processes: unmeasured,
      signal: unmeasured,
      statPath: unmeasured,
      writeArchive: unmeasured,
      addresses: unmeasured,
      async get(ref) {
        recordCall('tasks.get', ref)
        return find('task', state.tasks, ref)
      },
      async list(filter) {
        recordCall('tasks.list', filter)
        return listOf(
          state.tasks.filter(({ service, node }) => service === (filter?.service ?? service) && node === (filter?.node ?? node)),
        )
      },
      async why(ref) {
        recordCall('tasks.why', ref)
        return { task: find('task', state.tasks, ref), ...state.why }
      },
      logs(ref, o) {
        recordCall('tasks.logs', ref, o)
        return lines()
      },
    },
    tokens: {
      async rotate(role) {
        recordCall('tokens.rotate', role)
        return `skein://SKN-1-next-${role}@127.0.0.1:7946`
      },
    },
    certificates: {
      list: async () => ({ items: [], version: 1, stale: false }),
      async renew(host, o) {
        recordCall('certificates.renew', host, o?.wait)
        return { host, service: 'web', source: 'acme', state: 'valid' }
      },
    },
    ca: {
      async show() {
        recordCall('ca.show')
        return state.authority
      },
      async rotate() {
        recordCall('ca.rotate')
        return state.authority
      },
    },
    nodes: {
      async get(ref) {
        recordCall('nodes.get', ref)
        return find('node', state.nodes, ref)
      },
      async list() {
        recordCall('nodes.list')
        return listOf(state.nodes)
      },
      checkHosts: async () => [],
      planDrain: async () => [],
      async drain(ref) {
        recordCall('nodes.drain', ref)
        return { ...find('node', state.nodes, ref), availability: 'drain' }
      },
      async pause(ref) {
        recordCall('nodes.pause', ref)
        return { ...find('node', state.nodes, ref), availability: 'pause' }
      },
      async activate(ref) {
        recordCall('nodes.activate', ref)
        return { ...find('node', state.nodes, ref), availability: 'active' }
      },
      async promote(ref) {
        recordCall('nodes.promote', ref)
        return { ...find('node', state.nodes, ref), becoming: 'manager' }
      },
      async demote(ref) {
        recordCall('nodes.demote', ref)
        return { ...find('node', state.nodes, ref), role: 'worker' }
      },
      async label(ref, labels) {
        recordCall('nodes.label', ref, labels)
        const retained = Object.entries(labels).filter((entry): entry is [string, string] => entry[1] !== null)
        return { ...find('node', state.nodes, ref), labels: Object.fromEntries(retained) }
      },
      async remove(ref, o) {
        recordCall('nodes.remove', ref, o?.force)
        find('node', state.nodes, ref)
      },
    },
    secrets: {
      async create({ name, data, labels = {} }) {
        recordCall('secrets.create', name, Buffer.from(data).toString(), labels)
        const secret = { ...meta(`id-${name}`), name, labels }
        state.secrets = [...state.secrets, secret]
        return secret
      },
      async get(ref) {
        recordCall('secrets.get', ref)
        return find('secret', state.secrets, ref)
      },
      async matches(ref, data) {
        const { name } = find('secret', state.secrets, ref)
        const created = state.calls.findLast(({ method, args }) => method === 'secrets.create' && args[0] === name)
        return created?.args[1] === Buffer.from(data).toString()
      },
      async list(filter) {
        recordCall('secrets.list', filter)
        return listOf(state.secrets)
      },
      async update(ref, change) {
        recordCall('secrets.update', ref, change)
        return find('secret', state.secrets, ref)
      },
      async remove(ref) {
        recordCall('secrets.remove', ref)
        const { id } = find('secret', state.secrets, ref)
        state.secrets = state.secrets.filter((secret) => secret.id !== id)
      },
    },
    configs: {
      async create({ name, data, labels = {} }) {
        recordCall('configs.create', name, Buffer.from(data).toString(), labels)
        const bytes = Buffer.from(data)
        const config = { ...meta(`id-${name}`), name, labels, sizeBytes: bytes.length, data: bytes }
        state.configs = [...state.configs, config]
        return config
      },
      async get(ref) {
        recordCall('configs.get', ref)
        return find('config', state.configs, ref)
      },
      async list(filter) {
        recordCall('configs.list', filter)
        const wanted = Object.entries(filter?.labels ?? {})
        return listOf(state.configs.filter(({ labels }) => wanted.every(([key, value]) => labels[key] === value)))
      },
      async update(ref, change) {
        recordCall('configs.update', ref, change)
        return find('config', state.configs, ref)
      },
      async remove(ref) {
        recordCall('configs.remove', ref)
        const { id } = find('config', state.configs, ref)
        state.configs = state.configs.filter((config) => config.id !== id)
      },
    },
    networks: {
      async setPool() {},
      async setMtu() {},
      async create({ name, labels = {} }) {
        recordCall('networks.create', name, labels)
        const network = { ...meta(`id-${name}`), name, labels }
        state.networks = [...state.networks, network]
        return network
      },
      async get(ref) {
        recordCall('networks.get', ref)
        return find('network', state.networks, ref)
      },
      async list(filter) {
        recordCall('networks.list', filter)
        const wanted = Object.entries(filter?.labels ?? {})
        return listOf(state.networks.filter(({ labels }) => wanted.every(([key, value]) => labels[key] === value)))
      },
      async remove(ref) {
        recordCall('networks.remove', ref)
        const { id } = find('network', state.networks, ref)
        state.networks = state.networks.filter((network) => network.id !== id)
      },
    },
    kv: {
      async get(key, o) {
        recordCall('kv.get', key, o?.stale)
        return state.kv.get(key)
      },
      async put(key, value, o) {
        recordCall('kv.put', key, value, o?.ifVersion)
        return 8
      },
      async delete(key) {
        recordCall('kv.delete', key)
      },
      list: (prefix) => ({
        version: Promise.resolve(7),
        async *[Symbol.asyncIterator]() {
          recordCall('kv.list', prefix)
          for (const [key, entry] of state.kv) if (key.startsWith(prefix)) yield { key, ...entry }
        },
      }),
    },
    async *watch() {},
    async *follow(goals, o) {
      recordCall('follow', goals, o)
      for (const goal of goals) {
        let progress: Progress = { desired: 0, running: 0, phase: 'converged', slots: [] }
        try {
          const steps =
            goal.type === 'converged'
              ? state.converge(find('service', state.services, goal.service).name, o?.signal)
              : state.ends(goal.type === 'drained' ? goal.node : goal.service)
          for await (progress of steps) yield { goal, state: 'under way', progress }
          yield { goal, state: 'reached', progress }
        } catch (error) {
          yield { goal, state: 'failed', error: error as Error, progress }
        }
      }
    },
    async problems() {
      recordCall('problems')
      return { items: state.problems, omitted: 0, stale: state.stale }
    },
    async clusterStatus() {
      recordCall('status')
      return state.status
    },
    async invite(role) {
      recordCall('invite', role)
      return `skein://${role}-token@127.0.0.1:7946`
    },
  }
}
