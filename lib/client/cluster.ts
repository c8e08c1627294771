import { toBytes } from '../base/bytes.js'
import type { Clock } from '../base/clock.js'
import { isSkeinError, SkeinError } from '../base/errors.js'
import { type Logger, silentLogger } from '../base/logger.js'
import { retry } from '../base/retry.js'
import type { Call, WaitingCall } from '../contract/call.js'
import { headOf, refuseUnknown, sharedOptions, signalOf, withoutRequestId } from '../contract/call-options.js'
import type { Cluster } from '../contract/cluster.js'
import { type ControlCaller, type ControlVerbs, readParams, readStreamParams, type Verb } from '../contract/control.js'
import type { Coordination } from '../contract/leases.js'
import type { LogRequest } from '../contract/logs.js'
import type { NetworkSpec } from '../contract/networks.js'
import type { Node } from '../contract/nodes.js'
import type { PayloadSpec } from '../contract/payloads.js'
import type { Service } from '../contract/service-state.js'
import type { Goal, WatchOptions } from '../contract/watch.js'
import type { LogOptions } from '../drivers/driver.js'
import { holdMsMax } from '../model/http-route.js'
import { OptionWarnings } from '../model/option-warnings.js'
import { checkPayload, type PayloadKind } from '../model/payload.js'
import type { ServiceSpec } from '../model/service.js'
import type { ServicePlan } from '../model/service-plan.js'
import { targetOf } from '../model/url-target.js'
import { backup } from './backup.js'
import { requestDrain } from './drain.js'
import { events } from './events.js'
import { converge } from './follow/converge.js'
import { follow } from './follow/follow.js'
import { type ChangeKind, goalAfter, kindOfWrite } from './follow/goals.js'
import { imagesOver } from './images.js'
import { jobsOver } from './jobs.js'
import { kvOver, type ProcessLease } from './kv/kv.js'
import { readTasks } from './read-tasks.js'
import { taskAccess } from './task-access.js'
import { topicsOver } from './topics/topics.js'
import { addressesOf } from './why.js'
import type { PlainCalls } from './workflow.js'
import { withWorkflows } from './workflows.js'

/** Attempts that `services.update` makes when the spec is changed concurrently. */
const updateTriesMax = 10

/** Builds the public `Cluster` object on top of a `ControlCaller`. */
export function clusterOver(
  caller: ControlCaller,
  clock: Clock,
  processLease?: ProcessLease,
  logger: Pick<Logger, 'warn'> = silentLogger,
): Omit<Cluster, keyof Coordination> {
  const warnings = new OptionWarnings(logger)
  const checkWait = (name: string, o: WaitingCall | undefined): void =>
    warnings.flag(name, 'wait', o?.wait, 'the call does not wait')
  // Parameters are validated here too, because a manager's local calls skip the validation on links. The function is async so
  // that invalid input rejects instead of throwing.
  const call = async <V extends Verb>(
    verb: V,
    params: ControlVerbs[V][0],
    o?: Call,
    /** The call's extra options, and its public name if that differs from the verb. */
    { own = [], name = verb }: { readonly own?: readonly string[]; readonly name?: string } = {},
  ): Promise<ControlVerbs[V][1]> => {
    const head = headOf(name, o, own)
    if (own.includes('wait')) checkWait(name, o)
    return await caller.call(verb, readParams(verb, params, name), head)
  }
  /** Runs `act`. With `wait`, also waits for the goal during the rest of the deadline. */
  const done = async <T>(
    o: WaitingCall | undefined,
    act: () => Promise<T>,
    goalOf: (answer: T) => Goal | undefined,
  ): Promise<T> => {
    const beganMs = clock.now()
    const answer = await act()
    const goal = o?.wait === true ? goalOf(answer) : undefined
    if (goal === undefined) return answer
    const timeoutMs = o?.deadlineMs === undefined ? undefined : Math.max(0, beganMs + o.deadlineMs - clock.now())
    for await (const followed of follow(caller, clock, [goal], {
      ...(timeoutMs !== undefined && { timeoutMs }),
      ...signalOf(o),
    })) {
      if (followed.state === 'failed') throw followed.error
    }
    return answer
  }
  /** Like `done`, but reads the service again after waiting. */
  const changed = async (o: WaitingCall | undefined, act: () => Promise<Service>, kind?: ChangeKind): Promise<Service> => {
    const service = await done(o, act, (answer) => goalAfter(kind ?? kindOfWrite(answer), answer))
    return o?.wait === true ? await services.get(service.id, signalOf(o)) : service
  }
  const logs = (
    name: string,
    which: Pick<LogRequest, 'service' | 'task'>,
    o: LogOptions | undefined,
    extra: readonly unknown[],
  ) => {
    warnings.bareNumber(name, o, 'tail', extra)
    refuseUnknown(name, o, ['follow', 'tail', 'since', 'streams', 'signal'], sharedOptions)
    return caller.stream('logs', readStreamParams('logs', logRequest(which, o), name), o?.signal)
  }
  const services: PlainCalls['services'] = {
    create: (spec, o) => changed(o, () => call('services.create', { spec }, o, waiting)),
    ensure: (spec, o) => changed(o, () => call('services.ensure', { spec }, o, waiting)),
    get: (ref, o) => call('services.get', { ref }, o),
    list: async (filter = {}, o) => await call('services.list', { filter: filterOf('services.list', filter) }, o),
    async remove(ref, o) {
      headOf('services.remove', o, waiting.own)
      // Wait by id, because a new service may reuse the name. If this removal is a retry, the service may already be gone.
      const id = o?.wait === true ? await idIfAny(services.get(ref, withoutRequestId(o))) : undefined
      const service = id ?? ref
      await done(
        o,
        () => call('services.remove', { ref: service }, o, waiting),
        () => ({ type: 'removed', service }),
      )
    },
    replace: (ref, spec, version, o) =>
      changed(o, () =>
        call('services.replace', { ref, spec, version, ...(o?.takeFrom && { takeFrom: o.takeFrom }) }, o, {
          own: ['wait', 'takeFrom'],
        }),
      ),
    scale: (ref, replicas, o) => changed(o, () => call('services.scale', { ref, replicas }, o, waiting), 'scale'),
    restart: (ref, o) => changed(o, () => call('services.restart', { ref }, o, waiting), 'restart'),
    async hold(ref, o) {
      warnings.bareNumber('services.hold', o, 'forMs')
      return await call('routes.hold', { ref, forMs: o?.forMs ?? holdMsMax }, o, { own: ['forMs'], name: 'services.hold' })
    },
    release: (ref, o) => call('routes.hold', { ref, forMs: 0 }, o, { name: 'services.release' }),
    update: (ref, change, o) =>
      changed(o, async () => {
        headOf('services.update', o, waiting.own)
        checkWait('services.update', o)
        const attempt = async (): Promise<Service> => {
          const { spec, version, id } = await services.get(ref, withoutRequestId(o))
          // Each attempt is a different write, so it gets a fresh request id.
          return await call('services.replace', { ref: id, spec: change(spec) as ServiceSpec, version }, withoutRequestId(o))
        }
        return await retry(attempt, (error, retries) => {
          if (retries + 1 === updateTriesMax || !isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) throw error
        })
      }),
    rollback: (ref, o) =>
      changed(o, () => {
        warnings.bareNumber('services.rollback', o, 'to')
        const params = { ref, ...(o?.to !== undefined && { to: o.to }) }
        return call('rollouts.rollback', params, o, { own: ['wait', 'to'], name: 'services.rollback' })
      }),
    async versions(ref, o) {
      const { items, stale } = await call('rollouts.versions', { ref }, o, { name: 'services.versions' })
      return stale === true ? items.map((item) => ({ ...item, stale })) : items
    },
    pauseRollout: (ref, o) => call('rollouts.steer', { ref, action: 'pause' }, o, { name: 'services.pauseRollout' }),
    resumeRollout: (ref, o) =>
      changed(o, () => call('rollouts.steer', { ref, action: 'resume' }, o, { ...waiting, name: 'services.resumeRollout' })),
    plan: async (spec, o) =>
      (await call('rollouts.plan', { specs: [spec], missing: 'refuse' }, o, { name: 'services.plan' })).items[0] as ServicePlan,
    planAll: async (specs, o) =>
      (await call('rollouts.plan', { specs, missing: 'assume' }, o, { name: 'services.planAll' })).items,
    apply: async ({ spec, version }, o) =>
      await (version === 0 ? services.create(spec, o) : services.replace(spec?.name, spec, version, o)),
    converge(ref, o = {}, ...extra) {
      warnings.bareNumber('services.converge', o, 'timeoutMs', extra)
      refuseUnknown('services.converge', o, followOptions, sharedOptions)
      return converge(caller, clock, ref, o)
    },
    logs: (ref, o, ...extra) => logs('services.logs', { service: ref }, o, extra),
    endpoints: (ref, o) => call('services.endpoints', { ref }, o),
  }
  const plain: PlainCalls = {
    services,
    jobs: jobsOver({ caller, clock, services }),
    tasks: {
      get: (ref, o) => call('tasks.get', { ref }, o),
      async list(filter = {}, o) {
        headOf('tasks.list', o)
        refuseUnknown('tasks.list', filter, ['service', 'node'])
        const { items, version, stale } = await readTasks(caller, readParams('tasks.list', filter), () =>
          headOf('tasks.list', withoutRequestId(o)),
        )
        return { items, version, stale }
      },
      why: (ref, o) => call('tasks.why', { ref }, o),
      logs: (ref, o, ...extra) => logs('tasks.logs', { task: ref }, o, extra),
      ...taskAccess(caller),
    },
    nodes: {
      get: (ref, o) => call('nodes.get', { ref }, o),
      list: (o) => call('nodes.list', {}, o),
      checkHosts: ({ node, ...o } = {}) =>
        call('hosts.check', node === undefined ? {} : { ref: node }, { deadlineMs: 60_000, ...o }, { name: 'nodes.checkHosts' }),
      async drain(ref, o, ...extra) {
        warnings.bareNumber('nodes.drain', o, 'timeoutMs', extra)
        checkWait('nodes.drain', o)
        const drain = (): Promise<Node> => requestDrain(caller, ref, o)
        const node = await done(o, drain, ({ id }) => ({ type: 'drained', node: id }))
        return o?.wait === true ? await call('nodes.get', { ref: node.id }, signalOf(o)) : node
      },
      pause: (ref, o) => call('nodes.availability', { ref, availability: 'pause' }, o, { name: 'nodes.pause' }),
      activate: (ref, o) => call('nodes.availability', { ref, availability: 'active' }, o, { name: 'nodes.activate' }),
      label: (ref, labels, o) => call('nodes.label', { ref, labels }, o),
      promote: (ref, o) => call('nodes.role', { ref, role: 'manager' }, o, { name: 'nodes.promote' }),
      demote: (ref, o) => call('nodes.role', { ref, role: 'worker' }, o, { name: 'nodes.demote' }),
      remove: async (ref, o) => void (await call('nodes.remove', { ref, force: o?.force ?? false }, o, { own: ['force'] })),
    },
    ...imagesOver(caller),
    secrets: {
      create: async (spec, o) => await call('secrets.create', newPayload('secret', spec), o),
      get: (ref, o) => call('secrets.get', { ref }, o),
      async matches(ref, data, o) {
        const answer: unknown = await call('secrets.matches', { ref, data: checkPayload('secret', toBytes(data)) }, o)
        if (typeof answer === 'boolean') return answer
        // Without a quorum, a manager of release 0.4.0 answers `{ stale: true }`, which a caller would take for a match.
        const words = 'secrets.matches refused: the manager has no quorum. Bring managers back'
        throw new SkeinError('ERR_SKEIN_NO_QUORUM', words, (await call('status', {}, withoutRequestId(o))).quorum)
      },
      list: async (filter = {}, o) => await call('secrets.list', { filter: filterOf('secrets.list', filter) }, o),
      async update(ref, change, o) {
        refuseUnknown('secrets.update', change, ['labels'], [...shownKeys, 'name', 'data'])
        return await call('secrets.update', { ref, labels: change.labels }, o)
      },
      remove: async (ref, o) => void (await call('secrets.remove', { ref }, o)),
    },
    configs: {
      create: async (spec, o) => await call('configs.create', newPayload('config', spec), o),
      get: (ref, o) => call('configs.get', { ref }, o),
      list: async (filter = {}, o) => await call('configs.list', { filter: filterOf('configs.list', filter) }, o),
      async update(ref, change, o) {
        refuseUnknown('configs.update', change, ['labels'], [...shownKeys, 'name', 'data'])
        return await call('configs.update', { ref, labels: change.labels }, o)
      },
      remove: async (ref, o) => void (await call('configs.remove', { ref }, o)),
    },
    networks: {
      async create(spec: NetworkSpec, o) {
        refuseUnknown('networks.create', spec, ['name', 'labels', 'engine'], shownKeys)
        const { name, labels = {} } = spec
        return await call('networks.create', { name, labels, ...(spec.engine !== undefined && { engine: spec.engine }) }, o)
      },
      get: (ref, o) => call('networks.get', { ref }, o),
      list: async (filter = {}, o) => await call('networks.list', { filter: filterOf('networks.list', filter) }, o),
      remove: async (ref, o) => void (await call('networks.remove', { ref }, o)),
    },
    kv: kvOver(caller, clock, warnings, processLease, logger),
    ...topicsOver(caller, clock),
    events: (o) => events(caller, clock, o),
    watch(o: WatchOptions = {}) {
      warnings.bareNumber('watch', o, 'since')
      refuseUnknown('watch', o, ['kinds', 'since', 'signal'], sharedOptions)
      const { kinds, since, signal } = o
      return caller.stream(
        'watch',
        readStreamParams('watch', { ...(kinds && { kinds }), ...(since !== undefined && { since }) }),
        signal,
      )
    },
    follow(goals, o) {
      warnings.bareNumber('follow', o, 'timeoutMs')
      refuseUnknown('follow', o, followOptions)
      for (const goal of goals)
        refuseUnknown('follow', goal, ['type', 'service', 'node', 'specVersion', 'acceptsPause', 'awaitsRun', 'awaitsProof'])
      return follow(caller, clock, goals, o)
    },
    async why(url, o) {
      const { host } = targetOf(url)
      return await call('routes.why', { url, addresses: await addressesOf(o?.address ?? host) }, o, {
        own: ['address'],
        name: 'why',
      })
    },
    clusterStatus: (o) => call('status', {}, o, { name: 'clusterStatus' }),
    invite: (role, o) => call('invite', { role }, o),
    tokens: { rotate: (role, o) => call('tokens.rotate', { role }, o) },
    ca: { show: (o) => call('ca.show', {}, o), rotate: (o) => call('ca.rotate', {}, o) },
    backup: (o) => backup(caller, o),
  }
  return withWorkflows(plain, clock, logger)
}

/** Options of calls that may wait. */
const waiting = { own: ['wait'] } as const
const followOptions = ['signal', 'timeoutMs', 'monitorMs']
/** Read-only fields of returned objects. They are ignored on input, so an existing object can serve as a template. */
const shownKeys = ['id', 'version', 'createdAt', 'updatedAt', 'stale', 'sizeBytes']

/**
 * Validates a secret or config before it is sent.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_OPTION
 */
function newPayload(kind: PayloadKind, spec: PayloadSpec): ControlVerbs['secrets.create'][0] {
  refuseUnknown(`${kind}s.create`, spec, ['name', 'data', 'labels'], shownKeys)
  const { name, data, labels = {} } = spec
  return { name, data: checkPayload(kind, toBytes(data)), labels }
}

function filterOf<T extends object>(call: string, filter: T): T {
  refuseUnknown(call, filter, ['name', 'labels'])
  return filter
}

async function idIfAny(found: Promise<Service>): Promise<string | undefined> {
  try {
    return (await found).id
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return undefined
    throw error
  }
}

function logRequest(which: Pick<LogRequest, 'service' | 'task'>, o: LogOptions = {}): LogRequest {
  return {
    ...which,
    follow: o.follow ?? false,
    ...(o.tail !== undefined && { tail: o.tail }),
    ...(o.since && { sinceMs: o.since.getTime() }),
    ...(o.streams && { streams: o.streams }),
  }
}
