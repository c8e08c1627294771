/**
 * The public types and RPC declarations of `cluster.services`. A slot is one replica of a service, such as `web.2`, and a task is
 * one attempt to run it.
 */

import * as v from 'valibot'
import type { ServiceRef } from '../../model/service-ref.js'
import { requestedName } from '../../model/spec/one-off.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { Call, WaitingCall } from './call.js'
import { defineMethod, returns } from './define.js'
import type { LogLine, LogSearchOptions } from './insight/logs.js'
import type { JobEvent, JobRun, JobStreams } from './jobs.js'
import type { Endpoint } from './networks.js'
import type { Filter, List, Version } from './objects.js'
import type { ServiceRollouts } from './rollouts.js'
import type { Hold } from './routes.js'
import { byFilter, byRef, count, ref, restrictedTo, spec } from './schemas.js'
import type { Service } from './service-state.js'
import type { ServiceOutcome, ServiceWaitOptions } from './waiting.js'
import type { FollowOptions, Progress } from './watch.js'

/** The options of `services.replace`. */
export interface ReplaceOptions extends WaitingCall {
  /**
   * The services from which to take over the routes and published ports that the new spec uses. The handover is atomic,
   * so no request finds a route missing, and open TCP connections stay with the old service. The call rejects with
   * ERR_SKEIN_PRECONDITION if it would also replace tasks, or if the service's last rollout is unfinished.
   */
  readonly takeFrom?: readonly ServiceRef[] | undefined
  /** Writes the spec even if neither a registry nor a node has its new image. Its tasks then fail. Default false. */
  readonly acceptMissingImage?: boolean | undefined
}

/** The options of `services.restart`. */
export interface RestartOptions extends WaitingCall {
  /** Restarts the service only if it still has this `version`, and otherwise rejects with ERR_SKEIN_VERSION_CONFLICT. */
  readonly ifVersion?: Version | undefined
}

/** Chooses lines from the output of a service's tasks, or from its access log. */
export interface ServiceLogOptions extends LogSearchOptions {
  /** Yields one line of JSON for each request by route, instead of the tasks' output. Default false. */
  readonly access?: boolean | undefined
}

/** The options of a call, and more variables for the command of `services.run`. */
export interface ServiceRunOptions extends Call, JobStreams {
  /** Variables that win over the service's own. */
  readonly env?: Readonly<Record<string, string>> | undefined
}

/** How far the upload of one file or folder has come. */
export interface SendProgress {
  /** The path that is being sent. */
  readonly what: string
  /** The bytes that have arrived. */
  readonly doneBytes: number
  /** The size of its archive. */
  readonly sizeBytes: number
}

/** Lets the caller follow or abort `services.sendFiles`. */
export interface SendOptions {
  /** Ends the upload. A later call goes on where it stopped. */
  readonly signal?: AbortSignal | undefined
  /** Receives the progress of each upload. */
  readonly onProgress?: ((event: SendProgress) => void) | undefined
}

/** `cluster.services`: creates, updates and monitors services. */
export interface Services extends ServiceRollouts {
  /**
   * Creates a service. Resolves once it is recorded, or with `wait: true` once its tasks run.
   * @throws ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_NOT_FOUND (a secret, config or network in the spec), ERR_SKEIN_INVALID_SPEC,
   *   ERR_SKEIN_NOT_ALLOWED (the namespace may not use a setting), ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_PORT_IN_USE,
   *   ERR_SKEIN_TOO_LARGE, and the common errors listed under `Call`
   * @throws With `wait`: ERR_SKEIN_TASKS_EXHAUSTED, ERR_SKEIN_TASK_REJECTED, ERR_SKEIN_UPDATE_PAUSED (a dependency or the
   *   pre-deploy command failed), ERR_SKEIN_NOT_CONVERGED, or ERR_SKEIN_VERSION_CONFLICT if a newer change supersedes this one
   * @example
   * await cluster.services.create(
   *   { name: 'web', mode: { replicas: 3 }, task: { image: 'nginx:1.28' }, ports: ['8080:80'] },
   *   { wait: true },
   * )
   */
  create(spec: ServiceSpec, o?: WaitingCall): Promise<Service>
  /**
   * Creates the service, or updates it to a spec that it has never had. Keeps a replica count that was set by other means. Every
   * process of an app may call this at its start. Resolves with the service as it is, which may have a newer spec.
   * Its `warnings` then say so, and with `wait` the call rejects.
   * @throws ERR_SKEIN_FORBIDDEN with a worker's key, if something would have to change. Also ERR_SKEIN_NOT_FOUND (a secret,
   *   config or network in the spec), ERR_SKEIN_PRECONDITION (the service is stopped), ERR_SKEIN_INVALID_SPEC,
   *   ERR_SKEIN_NOT_ALLOWED (the namespace may not use a setting), ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_PORT_IN_USE,
   *   ERR_SKEIN_TOO_LARGE, and the common errors listed under `Call`
   * @throws With `wait`: ERR_SKEIN_TASKS_EXHAUSTED, ERR_SKEIN_TASK_REJECTED, ERR_SKEIN_ROLLED_BACK, ERR_SKEIN_UPDATE_PAUSED,
   *   ERR_SKEIN_NOT_CONVERGED, ERR_SKEIN_PRECONDITION (the service has moved on from this spec), or ERR_SKEIN_VERSION_CONFLICT if a
   *   newer change supersedes this one
   * @example
   * await cluster.services.ensure({ name: 'cache', task: { image: 'redis:7' } }, { wait: true })
   */
  ensure(spec: ServiceSpec, o?: WaitingCall): Promise<Service>
  /**
   * Uploads what `task.files` and the mounts of type `files` name on this machine, and returns the spec with their digests. Every
   * call that writes a spec does so by itself, outside its deadline. Call this first to show the progress.
   * @advanced Use `services.create`, `update` or `ensure`, which upload the files themselves.
   * @throws ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_SPEC (a missing folder, a link that leads outside it), ERR_SKEIN_STORAGE
   * @example
   * const spec = { name: 'api', task: { files: './api', command: ['node', 'server.mjs'] } }
   * await cluster.services.create(await cluster.services.sendFiles(spec, { onProgress: (event) => console.log(event.doneBytes) }))
   */
  sendFiles(spec: ServiceSpec, o?: SendOptions): Promise<ServiceSpec>
  /**
   * Looks up a service by name, id or unique id prefix of at least six characters.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, and the common errors listed under `Call`
   * @example
   * const { running, desired } = await cluster.services.get('web')
   * console.log(`${running} of ${desired} replicas are running`)
   */
  get(ref: ServiceRef, o?: Call): Promise<Service>
  /**
   * Lists the services that match the filter, sorted by name.
   * @throws ERR_SKEIN_INVALID_OPTION if the filter has a key other than `name` and `labels`, and the common errors listed under
   *   `Call`
   * @example
   * const { items } = await cluster.services.list({ labels: { team: 'shop' } })
   * for (const { name, running, desired } of items) console.log(name, `${running}/${desired}`)
   */
  list(filter?: Filter & Call, o?: Call): Promise<List<Service>>
  /**
   * Removes the service and stops its tasks. With `wait: true`, resolves once they have ended. Named volumes stay.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_NOT_CONVERGED (with `wait`, a task did not exit in time), and the
   *   common errors listed under `Call`
   * @example
   * await cluster.services.remove('web', { wait: true })
   */
  remove(ref: ServiceRef, o?: WaitingCall): Promise<void>
  /**
   * Reads the service's spec, calls `change` with it, and writes the result. If the service was changed concurrently, `change` is
   * called again with the newer spec, so it should have no side effects. It must not be async. The spec is
   * typed as read-only, but it is a copy, so JavaScript may edit and return it.
   * @throws ERR_SKEIN_NOT_FOUND (the service, or a secret, config or network in the spec), ERR_SKEIN_AMBIGUOUS,
   *   ERR_SKEIN_VERSION_CONFLICT (after ten concurrent changes), ERR_SKEIN_PRECONDITION (the service is stopped, or its new image
   *   cannot be resolved), ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_NOT_ALLOWED (the namespace may not use a setting),
   *   ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_TOO_LARGE, whatever `change` throws, and the common errors listed
   *   under `Call`
   * @throws With `wait`: ERR_SKEIN_TASKS_EXHAUSTED, ERR_SKEIN_TASK_REJECTED, ERR_SKEIN_ROLLED_BACK, ERR_SKEIN_UPDATE_PAUSED,
   *   ERR_SKEIN_NOT_CONVERGED, or ERR_SKEIN_VERSION_CONFLICT if a newer change supersedes this one
   * @example
   * await cluster.services.update('web', (spec) => ({ ...spec, task: { ...spec.task, image: 'nginx:1.29' } }), { wait: true })
   */
  update(ref: ServiceRef, change: (spec: ServiceSpec) => ServiceSpec, o?: WaitingCall): Promise<Service>
  /**
   * Writes the spec only if the service still has this version.
   * @advanced Use `services.update`, which reads the version and retries after a conflict. Use this if a conflict must fail, or
   *   for the options `takeFrom` and `acceptMissingImage`.
   * @throws ERR_SKEIN_VERSION_CONFLICT with `detail.current`
   */
  replace(ref: ServiceRef, spec: ServiceSpec, version: Version, o?: ReplaceOptions): Promise<Service>
  /**
   * Sets the replica count. Like `update` and `replace`, it resets exhausted restart attempts even if nothing changes.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_INVALID_SPEC (a global service), ERR_SKEIN_PRECONDITION (the
   *   service has `autoscale`), ERR_SKEIN_OVER_QUOTA, and the common errors listed under `Call`
   * @throws With `wait`: ERR_SKEIN_TASKS_EXHAUSTED, ERR_SKEIN_TASK_REJECTED, ERR_SKEIN_NOT_CONVERGED
   * @example
   * await cluster.services.scale('web', 5, { wait: true })
   */
  scale(ref: ServiceRef, replicas: number, o?: WaitingCall): Promise<Service>
  /** Replaces every task as in a rolling update. Also restarts finished and exhausted slots, and starts a stopped service. */
  restart(ref: ServiceRef, o?: RestartOptions): Promise<Service>
  /**
   * Stops the service's tasks, and keeps its spec, data and routes. Services that depend on it keep running. With `wait: true`,
   * resolves once the tasks have exited.
   * @throws ERR_SKEIN_PRECONDITION if it waits, and a task's node is offline. The stop is stored all the same.
   * @example
   * await cluster.services.stop('web', { wait: true })
   */
  stop(ref: ServiceRef, o?: WaitingCall): Promise<Service>
  /** Starts a stopped service, after its stopped dependencies. With `wait: true`, resolves once it runs. */
  start(ref: ServiceRef, o?: WaitingCall): Promise<Service>
  /**
   * Pauses the service's traffic: every node's proxy queues new requests and connections for `forMs`. The default and maximum is
   * 30,000.
   * @advanced Use `services.update` for a deploy, which needs no manual hold. Use this to queue requests during short maintenance
   *   of your own.
   */
  hold(ref: ServiceRef, o?: Call & { readonly forMs?: number | undefined }): Promise<Hold>
  /**
   * Resumes traffic that `hold` has paused.
   * @advanced It is needed only after `services.hold`, which also expires by itself.
   */
  release(ref: ServiceRef, o?: Call): Promise<Hold>
  /**
   * Yields progress until every slot has run the current spec for `monitorMs` and all obsolete tasks have ended.
   * `Cluster.follow` does the same for several services at once.
   * @advanced Pass `wait: true` to the call that changes the service, or use `services.wait`, whose `onProgress` reports the
   *   progress.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_TASKS_EXHAUSTED with the failing task, ERR_SKEIN_TASK_REJECTED (a task cannot start,
   *   as with a missing image), ERR_SKEIN_PRECONDITION (the service is stopped), ERR_SKEIN_NOT_CONVERGED after `deadlineMs`,
   *   ERR_SKEIN_ABORTED
   * @throws ERR_SKEIN_ROLLED_BACK, ERR_SKEIN_UPDATE_PAUSED with the reason, the failed task and its last lines
   * @example
   * for await (const { phase, running, desired } of cluster.services.converge('web')) console.log(phase, `${running}/${desired}`)
   */
  converge(ref: ServiceRef, o?: FollowOptions): AsyncIterable<Progress>
  /**
   * Waits for several changed services at once, so that one failure does not hide another. A service that loses tasks while the
   * others are waited for is checked again.
   * @param changed One service or several, by name or as their writes have returned them. A name waits for the current spec.
   * @example
   * await cluster.services.wait([await cluster.services.restart('web'), await cluster.services.restart('api')])
   * @throws the gravest failure, once all services have ended: ERR_SKEIN_UPDATE_PAUSED or ERR_SKEIN_TASKS_EXHAUSTED, then
   * ERR_SKEIN_ROLLED_BACK, and ERR_SKEIN_NOT_CONVERGED last
   */
  wait(changed: string | Service | readonly (string | Service)[], o?: ServiceWaitOptions): Promise<readonly ServiceOutcome[]>
  /**
   * Runs a command once, as `jobs.run` does, in a fresh task with the service's image, variables, secrets and networks. The task
   * receives none of the service's traffic. Iterate over the result, or await it for the created job.
   * @example
   * for await (const event of cluster.services.run('web', ['node', 'migrate.mjs'])) {
   *   console.log(event.type === 'output' ? event.text : `exit code ${event.exitCode}`)
   * }
   */
  run(service: string | Service, command: readonly string[], o?: ServiceRunOptions): Promise<JobRun> & AsyncIterable<JobEvent>
  /** One URL for each published port, on a node that runs a task of the service. Empty while no task runs. */
  addresses(service: string | Service, o?: Call): Promise<readonly string[]>
  /**
   * Yields the output of the service's tasks from all nodes, also of tasks that are gone. The nodes do the searching.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_FORBIDDEN
   * @example
   * for await (const line of cluster.services.logs('web', { tail: 20, follow: true, signal })) console.log(line.task, line.text)
   */
  logs(ref: ServiceRef, o?: ServiceLogOptions): AsyncIterable<LogLine>
  /**
   * The addresses of the service's running tasks, as known to the leader.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_FORBIDDEN (a worker's key)
   */
  endpoints(ref: ServiceRef, o?: Call): Promise<List<Endpoint>>
}

/**
 * `ref` is a name, an id or an id prefix.
 * @internal
 */
export const serviceMethods = {
  'services.create': defineMethod({
    params: v.strictObject({ spec }),
    result: returns<Service>(),
    target: { of: ({ spec }) => [requestedName(spec)] },
    access: 'operators',
    keyRole: 'deployer',
  }),
  /**
   * A caller with a worker's credentials is 'restricted': the server sets `restrictedTo`, and the call succeeds only if nothing
   * has to change.
   */
  'services.ensure': defineMethod({
    params: v.strictObject({ spec, restrictedTo }),
    // `isIgnored`: the service keeps another spec than this one.
    result: returns<Service & { readonly isIgnored?: true }>(),
    target: { of: ({ spec }) => [spec?.name] },
    access: 'restricted',
    keyRole: 'deployer',
  }),
  'services.get': defineMethod({
    params: byRef,
    result: returns<Service>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
  }),
  'services.list': defineMethod({
    params: byFilter,
    result: returns<List<Service>>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
    isList: true,
  }),
  'services.replace': defineMethod({
    params: v.strictObject({
      ref,
      spec,
      version: count,
      takeFrom: v.optional(v.array(ref)),
      acceptMissingImage: v.optional(v.boolean()),
    }),
    result: returns<Service>(),
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'services.scale': defineMethod({
    params: v.strictObject({ ref, replicas: v.number() }),
    result: returns<Service>(),
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'services.restart': defineMethod({
    params: v.strictObject({ ref, ifVersion: v.optional(count) }),
    result: returns<Service>(),
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** In Compose mode, gives the service's next tasks new containers. */
  'services.discardContainers': defineMethod({
    params: byRef,
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'services.stop': defineMethod({
    params: byRef,
    result: returns<Service>(),
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'services.start': defineMethod({
    params: byRef,
    result: returns<Service>(),
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'services.remove': defineMethod({
    params: byRef,
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Wakes a service that is scaled to zero. Called by the node `ref` when a client is waiting at its proxy. `service` is an id. */
  'services.wake': defineMethod({
    params: v.strictObject({ ref, service: ref }),
    target: ['service'],
    access: 'agents',
    keyRole: 'none',
    audit: 'refusals',
  }),
  /** A worker only learns the endpoints of networks that its own tasks are on. */
  'services.endpoints': defineMethod({
    params: byRef,
    result: returns<List<Endpoint>>(),
    effect: 'read',
    stale: 'marked',
    access: 'operators',
    keyRole: 'viewer',
  }),
}
