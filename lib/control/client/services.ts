/**
 * The client's `cluster.services` API. Local files that a spec refers to are uploaded before the spec is written. With the `wait`
 * option, a write also waits until the service has converged.
 */

import { isSkeinError, SkeinError } from '../../base/errors.js'
import { passWarnings } from '../../model/call-warnings.js'
import { unsentPathOf } from '../../model/data/files.js'
import { rejectBareNumber, rejectUndefinedCondition } from '../../model/option-mistakes.js'
import { listenerOf } from '../../model/options.js'
import { nameOfRef, refOf } from '../../model/service-ref.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { ServicePlan } from '../../model/tasks/service-plan.js'
import { holdMsMax } from '../../model/traffic/http-route.js'
import type { WaitingCall } from '../../protocol/contract/call.js'
import { headOf, rejectUnknownOptions, sharedOptions, signalOf, withoutRequestId } from '../../protocol/contract/call-options.js'
import type { Service } from '../../protocol/contract/service-state.js'
import type { SendOptions, Services } from '../../protocol/contract/services.js'
import { byFilter, type ClientCalls, checkFollowOptions, waitingCallOptions } from './calls.js'
import { progressOf, warnIfOnlyAwaited } from './follow/converge.js'
import { goalUnlessStopped, kindOfWrite, type ServiceChangeKind } from './follow/goals.js'
import { rebalance } from './rebalance.js'
import { changedSpec, checkChange, updateService } from './update-service.js'
import { trafficWarnings } from './waiting/routes.js'

/** `Services` without its multi-step methods, which `workflowsOver` adds. */
export type PlainServices = Omit<Services, 'wait' | 'run' | 'addresses' | 'stop' | 'start'>

/** Replaces the paths of the caller's host in a spec by digests, and back. */
export interface SpecFiles {
  readFilesOf(spec: ServiceSpec, signal: AbortSignal | undefined): Promise<{ readonly spec: ServiceSpec }>
  sendFilesOf(calls: ClientCalls, spec: ServiceSpec, o?: SendOptions): Promise<ServiceSpec>
  withPathsOf(inputSpec: ServiceSpec | undefined, planned: ServiceSpec): ServiceSpec
}

/** True if the spec refers to local files that are not uploaded yet. A malformed spec is rejected later, by the call itself. */
const hasFilesToUpload = (spec: ServiceSpec): boolean => unsentPathOf(spec?.task ?? {}) !== undefined

export function servicesOver(calls: ClientCalls, loadFiles: () => Promise<SpecFiles>): PlainServices {
  // `call` validates and sends one RPC; `own` lists the extra options that it accepts. `done` runs an action, and with `wait`
  // also waits for a goal state.
  const { clock, warnings, checkWait, call, done, logs } = calls
  /** A spec without files is written at once, so that calls keep their order. */
  const uploadAndWrite = (spec: ServiceSpec, o: WaitingCall | undefined, write: (spec: ServiceSpec) => Promise<Service>) => {
    warnings.ignoredReplicas('services', spec, o)
    return hasFilesToUpload(spec) ? services.sendFiles(spec, signalOf(o)).then(write) : write(spec)
  }
  /** Plans a change without uploading files. The returned specs keep the caller's paths, so that `apply` uploads them. */
  const planned = async (
    input: readonly ServiceSpec[],
    o: WaitingCall | undefined,
    plan: (specs: readonly ServiceSpec[]) => Promise<{ readonly items: readonly ServicePlan[] }>,
  ) => {
    if (!(Array.isArray(input) && input.some(hasFilesToUpload))) return (await plan(input)).items
    const { readFilesOf, withPathsOf } = await loadFiles()
    const { items } = await plan(await Promise.all(input.map(async (spec) => (await readFilesOf(spec, o?.signal)).spec)))
    return items.map((item) => ({
      ...item,
      spec: withPathsOf(
        input.find(({ name }) => name === item.name),
        item.spec,
      ),
    }))
  }
  /**
   * Performs a write. With `wait`, it then waits for the service to converge, reads it again, and waits for the proxies to serve
   * its routes.
   */
  const writeAndWait = async (
    o: WaitingCall | undefined,
    action: () => Promise<Service>,
    kind?: ServiceChangeKind,
  ): Promise<Service> => {
    const beganMs = clock.now()
    const write = async (): Promise<Service> => {
      const result = await action()
      for (const text of result.warnings ?? []) warnings.ofWrite(text, o)
      return result
    }
    const goalOf = (result: Service) => goalUnlessStopped(kind ?? kindOfWrite(result), result)
    const left = () => o?.deadlineMs !== undefined && { deadlineMs: Math.max(1, beganMs + o.deadlineMs - clock.now()) }
    const written = await done(o, write, goalOf)
    if (o?.wait !== true) return written
    const service = { ...(await services.get(written.id, signalOf(o))), ...(written.warnings && { warnings: written.warnings }) }
    if (kind === 'scale') return service
    const found = await trafficWarnings(calls, [service], { ...signalOf(o), ...left() }, kind === 'restart' ? 'tasks' : 'routes')
    for (const warning of found) warnings.ofResult(warning, 'network', o)
    if (kind === 'restart' || service.rollout?.phase !== 'pending') return service
    // A `pending` rollout has not run any task yet. If the service has been scaled up meanwhile, wait again, because its first
    // task may fail.
    const { desired } = await services.get(written.id, signalOf(o))
    if (desired > 0) await done({ ...o, ...listenerOf(o), ...left() }, async () => written, goalOf)
    return service
  }
  const ensure = async (spec: ServiceSpec, o: WaitingCall | undefined): Promise<Service> => {
    const { isIgnored, ...service } = await call('services.ensure', { spec }, o, waitingCallOptions)
    if (!isIgnored || o?.wait !== true) return service
    const message = `services.ensure: ${spec.name} has had this spec before and now has another, so this one will not run; to return to it, call services.update('${spec.name}', () => spec). To accept the other one, leave out wait and call services.wait('${spec.name}')`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'spec', reason: 'superseded' })
  }
  const services: PlainServices = {
    create: (spec, o) =>
      writeAndWait(o, () => uploadAndWrite(spec, o, (sent) => call('services.create', { spec: sent }, o, waitingCallOptions))),
    ensure: (spec, o) => writeAndWait(o, () => uploadAndWrite(spec, o, (sent) => ensure(sent, o))),
    async sendFiles(spec, o) {
      rejectUnknownOptions('services.sendFiles', o, ['onProgress'], sharedOptions)
      return hasFilesToUpload(spec) ? await (await loadFiles()).sendFilesOf(calls, spec, o) : spec
    },
    get: (ref, o) => call('services.get', { ref: refOf(ref) }, o),
    list: async (filter = {}, o) => await call('services.list', ...byFilter('services.list', filter, o)),
    async remove(ref, o) {
      headOf('services.remove', o, waitingCallOptions.own)
      // Wait by id, because a new service may reuse the name. If this removal is a retry, the service may already be gone.
      const id = o?.wait === true ? await idIfAny(services.get(ref, withoutRequestId(o))) : undefined
      const service = id ?? refOf(ref)
      await done(
        o,
        () => call('services.remove', { ref: service }, o, waitingCallOptions),
        () => ({ type: 'removed', service }),
      )
    },
    replace: (ref, spec, version, o) =>
      writeAndWait(o, () =>
        uploadAndWrite(spec, o, (sent) =>
          call(
            'services.replace',
            {
              ref: refOf(ref),
              spec: sent,
              version,
              ...(o?.takeFrom && { takeFrom: Array.isArray(o.takeFrom) ? o.takeFrom.map(nameOfRef) : (o.takeFrom as never) }),
              ...(o?.acceptMissingImage && { acceptMissingImage: true }),
            },
            o,
            {
              own: ['wait', 'takeFrom', 'acceptMissingImage'],
            },
          ),
        ),
      ),
    scale: (ref, replicas, o) =>
      writeAndWait(o, () => call('services.scale', { ref: refOf(ref), replicas }, o, waitingCallOptions), 'scale'),
    async restart(ref, o) {
      rejectUndefinedCondition('services.restart', o, 'ifVersion', 'pass the version that you have read')
      const params = () => ({ ref: refOf(ref), ...(o?.ifVersion !== undefined && { ifVersion: o.ifVersion }) })
      return await writeAndWait(o, () => call('services.restart', params(), o, { own: ['wait', 'ifVersion'] }), 'restart')
    },
    async hold(ref, o) {
      rejectBareNumber('services.hold', o, 'forMs')
      return await call('routes.hold', { ref: refOf(ref), forMs: o?.forMs ?? holdMsMax }, o, {
        own: ['forMs'],
        name: 'services.hold',
      })
    },
    release: (ref, o) => call('routes.hold', { ref: refOf(ref), forMs: 0 }, o, { name: 'services.release' }),
    update: (ref, change, o) =>
      writeAndWait(o, async () => {
        headOf('services.update', o, waitingCallOptions.own)
        checkChange(change)
        checkWait('services.update', o)
        const each = withoutRequestId(o)
        const write = ({ id, spec, version }: Service, requestId: string) =>
          uploadAndWrite(changedSpec(change, spec), o, (sent) =>
            call('services.replace', { ref: id, spec: sent, version }, { ...each, requestId }),
          )
        return await updateService(() => services.get(ref, each), write, o?.requestId)
      }),
    rollback: (ref, o) =>
      writeAndWait(o, async () => {
        rejectBareNumber('services.rollback', o, 'to')
        const params = {
          ref: refOf(ref),
          ...(o?.to !== undefined && { to: o.to }),
          ...(o?.revertAccessRules && { revertAccessRules: o.revertAccessRules }),
        }
        const service = await call('rollouts.rollback', params, o, {
          own: ['wait', 'to', 'revertAccessRules'],
          name: 'services.rollback',
        })
        passWarnings(o, 'network', service.rollout)
        return service
      }),
    async versions(ref, o) {
      const params = { ref: refOf(ref), ...(o?.changes && { changes: o.changes }) }
      const { items, stale } = await call('rollouts.versions', params, o, { own: ['changes'], name: 'services.versions' })
      return stale === true ? items.map((item) => ({ ...item, stale })) : items
    },
    pauseRollout: (ref, o) => call('rollouts.steer', { ref: refOf(ref), action: 'pause' }, o, { name: 'services.pauseRollout' }),
    resumeRollout: (ref, o) =>
      writeAndWait(o, () =>
        call('rollouts.steer', { ref: refOf(ref), action: 'resume' }, o, {
          ...waitingCallOptions,
          name: 'services.resumeRollout',
        }),
      ),
    promoteRollout: (ref, o) =>
      writeAndWait(
        o,
        () =>
          call('rollouts.decide', { ref: refOf(ref), action: 'promote' }, o, {
            ...waitingCallOptions,
            name: 'services.promoteRollout',
          }),
        'deploy',
      ),
    abortRollout: (ref, o) =>
      writeAndWait(
        o,
        () =>
          call('rollouts.decide', { ref: refOf(ref), action: 'abort' }, o, {
            ...waitingCallOptions,
            name: 'services.abortRollout',
          }),
        'deploy',
      ),
    plan: async (spec, o) =>
      (
        await planned([spec], o, (specs) => call('rollouts.plan', { specs, missing: 'refuse' }, o, { name: 'services.plan' }))
      )[0] as ServicePlan,
    planAll: (input, o) =>
      planned(input, o, (specs) =>
        call('rollouts.plan', { specs, missing: 'assume', ...(o?.removed && { removed: Array.from(o.removed, nameOfRef) }) }, o, {
          own: ['removed'],
          name: 'services.planAll',
        }),
      ),
    rebalance: (ref, o) => rebalance(calls, refOf(ref), o),
    planRebalance: (ref, o) => call('services.planRebalance', { ref: refOf(ref) }, o),
    apply: async ({ spec, version }, o) =>
      await (version === 0 ? services.create(spec, o) : services.replace(spec?.name, spec, version, o)),
    converge(ref, o = {}, ...extra) {
      rejectBareNumber('services.converge', o, 'deadlineMs', extra)
      checkFollowOptions('services.converge', o)
      const steps = progressOf(calls.follow([{ type: 'converged', service: refOf(ref) }], o))
      const warning = 'await services.converge() does not wait; iterate it with `for await`, or use services.wait()'
      return warnIfOnlyAwaited(steps, () => warnings.ofResult(warning, 'option', o))
    },
    logs: (ref, o, ...extra) => logs('services.logs', { service: refOf(ref) }, o, extra),
    endpoints: (ref, o) => call('services.endpoints', { ref: refOf(ref) }, o),
  }
  return services
}

async function idIfAny(found: Promise<Service>): Promise<string | undefined> {
  try {
    return (await found).id
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return undefined
    throw error
  }
}
