import { randomUUID } from 'node:crypto'
import { finished } from 'node:stream/promises'
import { abortable } from '../../../base/async/abort.js'
import { messageOf, SkeinError } from '../../../base/errors.js'
import { silentLogger } from '../../../base/logger.js'
import { mkdir } from '../../../base/storage/queued-files.js'
import { kubernetesAbilities, kubernetesDriverName } from '../../../model/nodes/driver-abilities.js'
import type { DriverStatus } from '../../../model/nodes/node.js'
import { invalidOption } from '../../../model/options.js'
import type { Assigned, DriverHost, KeptLog, RuntimeDriver, Unit } from '../driver.js'
import { LogStore } from '../log-store.js'
import { isDuplicate, isTransientApiError, KubernetesApi, retryMs, statusOf } from './api.js'
import { DisruptionBudgets } from './budgets.js'
import { type LivePod, stateOf } from './live-pod.js'
import { type KubernetesDriverOptions, type KubernetesSettings, resolveKubernetesOptions } from './options.js'
import { podGapsOf } from './pod-gaps.js'
import { containerOf, payloadsOf, podOf, secretOf } from './task-objects.js'
import { PodUnit } from './unit.js'
import { PodMeter } from './usage.js'
import { peerLabel, watchPods } from './watch.js'

/**
 * Runs tasks as pods, which Kubernetes places on its own nodes. The peer must run as a pod, and uses that pod's account. See
 * docs/guides/kubernetes-driver.md.
 *
 * Preview: this driver is less proven than the stable ones. See docs/reference/stability.md.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 * @example
 * import { createPeer } from 'skein'
 * import { kubernetesDriver } from 'skein/kubernetes'
 *
 * await createPeer({ drivers: [kubernetesDriver({ cpus: 8, memoryBytes: 16 * 1024 ** 3 })] })
 */
export function kubernetesDriver(options: KubernetesDriverOptions): RuntimeDriver {
  const settings = resolveKubernetesOptions(options)
  let pods: Pods | undefined
  let isAttached = false
  // The contract suite uses a driver without a peer.
  const attached = (): Pods =>
    (pods ??= new Pods(settings, { node: randomUUID(), dir: undefined, logger: silentLogger, statusChanged() {} }))
  return {
    name: kubernetesDriverName,
    isSelfSupervised: true,
    abilities: kubernetesAbilities,
    attach(host) {
      if (isAttached)
        throw invalidOption(
          'drivers',
          'drivers: another peer uses this kubernetes driver; call kubernetesDriver() for each peer',
          undefined,
        )
      isAttached = true
      pods?.close()
      pods = new Pods(settings, host)
    },
    status: () => ({ runtime: 'Kubernetes', allowsPrivileged: settings.allowPrivileged, ...pods?.status() }),
    ping: (signal) => attached().ping(signal),
    describe: async () => ({ cpus: settings.cpus, memoryBytes: settings.memoryBytes, limits: 'enforced' }),
    prepare: (task) => attached().prepare(task),
    recover: (tasks) => attached().recover(tasks),
    kept: () => attached().kept(),
    setBudgets: (minRunning) => attached().budgets.set(minRunning),
    async close() {
      isAttached = false
      pods?.close()
    },
  }
}

/** A peer that starts during an outage of the API server waits this long. Then its tasks are replaced, and their pods deleted later. */
const recoverMs = 20_000
/**
 * Unsupported settings that reject the task, because ignoring them would give the pod more privileges than its spec asks for.
 * Other unsupported settings only cause a warning.
 */
const rejections: Readonly<Record<string, string>> = {
  'task.container.user': 'Kubernetes does not accept user names; write the user as uid or uid:gid',
  'task.container.networkMode': 'every pod has a network; leave out the mode, and deny the traffic with a NetworkPolicy',
}
const strict = { fieldValidation: 'Strict' }

type Concern = 'watch' | 'delete' | 'budgets'

/** Creates, watches and deletes one peer's pods, until the peer stops. Each task has a unit, the agent's handle on its pod. */
class Pods {
  /** Maintains PodDisruptionBudgets, so that `kubectl drain` respects each service's `minRunning`. */
  readonly budgets: DisruptionBudgets
  readonly #settings: KubernetesSettings
  readonly #host: DriverHost
  readonly #api: KubernetesApi
  readonly #logStore: LogStore
  readonly #meter: PodMeter
  /** The uid of the peer's pod. */
  readonly #owner = Promise.withResolvers<string>()
  /** The units that have not ended, by the names of their pods. */
  readonly #units = new Map<string, PodUnit>()
  /** The pods that have no unit. They are deleted once `recover` has adopted those of known tasks. */
  readonly #strays = new Map<string, LivePod>()
  readonly #sweeping = new Set<string>()
  readonly #firstList = Promise.withResolvers<void>()
  readonly #troubles = new Map<Concern, string | undefined>()
  readonly #warned = new Set<string>()
  #watching: Promise<void> | undefined
  #isRecovered = false

  constructor(settings: KubernetesSettings, host: DriverHost) {
    this.#settings = settings
    this.#host = host
    this.#api = new KubernetesApi(settings)
    this.#meter = new PodMeter(this.#api, this.#owner.promise)
    const peer = this.#owner.promise.then((uid) => ({ name: settings.pod, uid }))
    this.budgets = new DisruptionBudgets(this.#api, peer, (reason) => this.#onTrouble('budgets', reason))
    const endedBytesMax = host.dir === undefined ? 64 * 1024 ** 2 : 1024 ** 3
    this.#logStore = new LogStore({ dir: host.dir, bytesMax: settings.logBytesMax, filesMax: 2, endedBytesMax })
  }

  status(): DriverStatus {
    const trouble = this.#troubles.get('watch') ?? this.#troubles.get('delete')
    const warning = this.#troubles.get('budgets')
    return { ...(trouble && { trouble }), ...(warning && { warning }) }
  }

  /**
   * Checks that the driver would notice a pod's exit, which only the watch reports. A watch stays open while the API server
   * hangs, so this also sends a request.
   */
  async ping(signal: AbortSignal): Promise<void> {
    // The request bypasses the queue of `call`, where a large deploy would delay it.
    const response = await this.#api.open('GET', `pods/${this.#settings.pod}`, { signal })
    await finished(response.resume())
    const trouble = this.#troubles.get('watch')
    if (trouble !== undefined) throw new Error(trouble)
  }

  async prepare(task: Assigned): Promise<Unit> {
    // Encode the task's secrets and configs as the data of one Kubernetes Secret, then wipe the original secrets.
    const payloads = payloadsOf(task)
    for (const data of task.secrets.values()) data.fill(0)
    if (task.spec.container?.privileged && !this.#settings.allowPrivileged) {
      const reason = 'privileged containers are not allowed; start the peer with --allow-privileged'
      throw new SkeinError('ERR_SKEIN_TASK_REJECTED', reason, { task: task.id })
    }
    // Gaps are the task's settings that a pod cannot have.
    for (const { path, why } of podGapsOf(task.spec)) {
      if (path in rejections) throw new SkeinError('ERR_SKEIN_TASK_REJECTED', `${path}: ${rejections[path]}`, { task: task.id })
      if (this.#warned.has(`${task.service} ${path}`)) continue
      this.#warned.add(`${task.service} ${path}`)
      this.#host.logger.warn({ service: task.serviceName, path, why }, 'a pod lacks a setting of its task')
    }
    this.#watch()
    return await this.#createUnit(task, payloads)
  }

  async recover(tasks: readonly Assigned[]): Promise<ReadonlyMap<string, Unit>> {
    this.#watch()
    const done = new AbortController()
    if (tasks.length > 0) await Promise.race([this.#firstList.promise, this.#api.pause(recoverMs, done.signal)])
    done.abort()
    const units = new Map<string, Unit>()
    for (const task of tasks) {
      const { pod, container } = containerOf(task, this.#host.node)
      const found = this.#strays.get(pod)
      // The agent takes a recovered unit as started.
      if (found === undefined || stateOf(found, container).is === 'waiting') continue
      const unit = await this.#createUnit(task, undefined)
      units.set(task.id, unit)
      // The watch went on while the log was opened.
      const latest = this.#strays.get(pod)
      this.#strays.delete(pod)
      if (latest === undefined) unit.gone()
      else unit.see(latest)
    }
    this.#isRecovered = true
    for (const pod of this.#strays.values()) this.#sweep(pod)
    return units
  }

  /** The logs of the tasks that ended before this peer started, by task id. */
  async kept(): Promise<ReadonlyMap<string, KeptLog>> {
    if (this.#host.dir !== undefined) await mkdir(this.#host.dir, { recursive: true, mode: 0o700 })
    return await this.#logStore.kept()
  }

  /** Pods that were not stopped keep running, for as long as the peer's pod exists. */
  close(): void {
    this.#api.close()
  }

  #watch(): void {
    this.#watching ??= watchPods(this.#api, this.#settings.pod, {
      foundOwner: this.#owner.resolve,
      onTrouble: (reason) => this.#onTrouble('watch', reason),
      changed: (pod, isGone) => this.#changed(pod, isGone),
      listing: () => {
        // This runs before the list is requested. Only a pod that existed by then counts as gone if the list lacks it.
        const missing = new Map([...this.#units].filter(([, unit]) => unit.isCreated))
        return (pods) => {
          this.#strays.clear()
          for (const pod of pods) {
            missing.delete(pod.metadata.name)
            this.#changed(pod, false)
          }
          for (const unit of missing.values()) unit.gone()
          this.#firstList.resolve()
        }
      },
    })
  }

  #changed(pod: LivePod, isGone: boolean): void {
    const { name } = pod.metadata
    const unit = this.#units.get(name)
    unit?.see(pod)
    if (isGone) {
      unit?.gone()
      this.#strays.delete(name)
    } else if (unit === undefined) {
      this.#strays.set(name, pod)
      if (this.#isRecovered) this.#sweep(pod)
    }
  }

  #sweep({ metadata: { name, deletionTimestamp } }: LivePod): void {
    if (deletionTimestamp !== undefined || this.#sweeping.has(name)) return
    this.#sweeping.add(name)
    void this.#delete(name, undefined).then(() => this.#sweeping.delete(name))
  }

  async #createUnit(task: Assigned, payloads: ReturnType<typeof payloadsOf>): Promise<PodUnit> {
    const where = containerOf(task, this.#host.node)
    const taskLog = await this.#logStore.open(task.id)
    const unit = new PodUnit({
      api: this.#api,
      where,
      taskLog,
      startTimeoutMs: this.#settings.startTimeoutMs,
      usage: (exited) => this.#meter.of(where, exited),
      create: async (signal, onRetry) => {
        const trouble = this.#troubles.get('watch')
        if (trouble !== undefined) onRetry(trouble)
        const peer = { name: this.#settings.pod, uid: await abortable(this.#owner.promise, signal, 'start') }
        const pod = await this.#createPod(where.pod, podOf(task, where, peer), peer.uid, signal, onRetry)
        if (payloads !== undefined) {
          const call = { query: strict, body: secretOf(payloads, pod.metadata), signal }
          await this.#api.insist('POST', 'secrets', call, onRetry).catch((error: unknown) => {
            if (!isDuplicate(error)) throw error
          })
        }
        return pod
      },
      delete: (graceSeconds) => this.#delete(where.pod, graceSeconds),
      setServing: (isServing) => this.budgets.setServing(where.pod, { service: task.service, isServing }),
      ended: () => {
        this.budgets.forget(where.pod)
        payloads = undefined
        this.#units.delete(where.pod)
        this.#logStore.ended(task.id, taskLog)
      },
      removeLog: () => taskLog.remove().then(() => this.#logStore.remove(task.id)),
    })
    this.#units.set(where.pod, unit)
    return unit
  }

  async #createPod(name: string, body: object, owner: string, signal: AbortSignal, onRetry: (reason: string) => void) {
    try {
      return await this.#api.insist<LivePod>('POST', 'pods', { query: strict, body, signal }, onRetry)
    } catch (error) {
      if (!isDuplicate(error)) throw error
      // The response to an earlier attempt was lost.
      const pod = await this.#api.insist<LivePod>('GET', `pods/${name}`, { signal }, onRetry)
      if (pod.metadata.labels?.[peerLabel] === owner) return pod
      throw error
    }
  }

  /**
   * Even a denied deletion is retried, because the pod keeps running until an operator grants the permission. Resolves with false
   * if the pod was already gone, or the driver closes.
   */
  async #delete(name: string, gracePeriodSeconds: number | undefined): Promise<boolean> {
    for (let attempt = 0; ; attempt++) {
      try {
        await this.#api.call('DELETE', `pods/${name}`, { body: { gracePeriodSeconds } })
        this.#onTrouble('delete', undefined)
        return true
      } catch (error) {
        if (statusOf(error) === 404) {
          this.#onTrouble('delete', undefined)
          return false
        }
        if (!isTransientApiError(error)) this.#onTrouble('delete', messageOf(error))
        if (!(await this.#api.pause(retryMs(attempt, error)))) return false
      }
    }
  }

  #onTrouble(what: Concern, why: string | undefined): void {
    if (this.#troubles.get(what) === why) return
    this.#troubles.set(what, why)
    if (why !== undefined)
      this.#host.logger.warn({ why }, `the kubernetes driver ${what === 'budgets' ? 'keeps no budgets' : 'takes no new tasks'}`)
    this.#host.statusChanged()
  }
}
