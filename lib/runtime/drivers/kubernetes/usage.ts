/** Measures pods by the metrics API. In a Kubernetes without one, it reads each pod's cgroup with a command. */
import { messageOf } from '../../../base/errors.js'
import { definedFields } from '../../../model/tasks/usage.js'
import type { UnitUsage } from '../driver.js'
import type { KubernetesApi } from './api.js'
import { execIn, type PodContainerRef } from './exec.js'
import { peerLabel } from './watch.js'

interface PodMetrics {
  readonly metadata: { readonly name: string }
  readonly containers: readonly { readonly name: string; readonly usage: { readonly cpu: string; readonly memory: string } }[]
}

/** How long the list of metrics is cached. metrics-server refreshes its values every 15 s. */
const listMs = 5_000
/**
 * The pause between two cgroup reads, because each exec costs the pod's node tens of milliseconds. At this pace, 20 pods are each
 * measured every 20 s.
 */
const paceMs = 1_000
/** Of cgroups version 2, and of version 1. */
const cgroupFiles = 'cpu.stat memory.current memory.stat cpuacct/cpuacct.usage memory/memory.usage_in_bytes memory/memory.stat'
const grep = [
  'grep',
  '-sE',
  '^([0-9]|usage_usec|(total_)?inactive_file)',
  ...cgroupFiles.split(' ').map((f) => `/sys/fs/cgroup/${f}`),
]

export class PodMeter {
  readonly #api: KubernetesApi
  /** The uid of the peer's pod. */
  readonly #owner: Promise<string>
  #list: { readonly atMs: number; readonly pods: Promise<ReadonlyMap<string, PodMetrics> | undefined> } | undefined
  #queueTail: Promise<unknown> = Promise.resolve()

  constructor(api: KubernetesApi, owner: Promise<string>) {
    this.#api = api
    this.#owner = owner
  }

  /** Returns a function that reads one container's CPU and memory counters. */
  of(where: PodContainerRef, exited: AbortSignal): () => Promise<UnitUsage | undefined> {
    let [cpuSeconds, atMs, hasGrep] = [0, performance.now(), true]
    return async () => {
      const pods = await this.#cachedMetrics(`${peerLabel}=${await this.#owner}`)
      if (pods === undefined) {
        if (!hasGrep) return undefined
        return await this.#readCgroup(where, exited).catch((error: unknown) => {
          hasGrep = !messageOf(error).includes('executable file not found')
          return undefined
        })
      }
      const { usage } = pods.get(where.pod)?.containers.find(({ name }) => name === where.container) ?? {}
      // The metrics API gives a rate, and the agent expects a counter.
      const nowMs = performance.now()
      cpuSeconds += (quantityOf(usage?.cpu ?? '0') * (nowMs - atMs)) / 1_000
      atMs = nowMs
      return usage && { cpuSeconds, memoryBytes: quantityOf(usage.memory) }
    }
  }

  #cachedMetrics(labelSelector: string) {
    if (this.#list === undefined || performance.now() - this.#list.atMs > listMs) {
      const call = { group: 'apis/metrics.k8s.io/v1beta1', query: { labelSelector } }
      const pods = this.#api.call<{ items: PodMetrics[] }>('GET', 'pods', call).then(
        ({ items }) => new Map(items.map((pod) => [pod.metadata.name, pod])),
        () => undefined, // there is no metrics API, or no right to read it
      )
      this.#list = { atMs: performance.now(), pods }
    }
    return this.#list.pods
  }

  async #readCgroup(where: PodContainerRef, exited: AbortSignal): Promise<UnitUsage | undefined> {
    let text = ''
    const onOutput = (_: string, data: Uint8Array) => (text = (text + Buffer.from(data).toString()).slice(0, 4_096))
    const read = this.#queueTail.then(async () => {
      if (exited.aborted) return
      const signal = AbortSignal.timeout(10_000)
      await execIn(this.#api, where, grep, { signal, onOutput }).catch((error: unknown) => {
        if (!signal.aborted) throw error
      })
    })
    const rest = () => exited.aborted || this.#api.pause(paceMs)
    this.#queueTail = read.then(rest, rest)
    await read
    return cgroupUsageOf(text)
  }
}

/** From lines of the form `FILE:VALUE` and `FILE:KEY VALUE`. */
export function cgroupUsageOf(text: string): UnitUsage {
  const after = (key: string, unit = 1): number | undefined => {
    const digits = new RegExp(`${key}(\\d+)\n`).exec(text)?.[1]
    return digits === undefined ? undefined : Number(digits) / unit
  }
  const bytes = after('memory.current:') ?? after('usage_in_bytes:')
  const cacheBytes = after('total_inactive_file ') ?? after('inactive_file ') ?? 0
  const cpuSeconds = after('usage_usec ', 1e6) ?? after('cpuacct.usage:', 1e9)
  return definedFields({ cpuSeconds, memoryBytes: bytes && Math.max(0, bytes - cacheBytes) })
}

/** Reads a quantity such as `250m` or `12Ki`. */
export function quantityOf(text: string): number {
  const [, digits = text, prefix = ' ', binary] = /^([\d.]+)([numkKMGT])(i)?$/.exec(text) ?? []
  // The prefixes from nano to tera, in order. The space at index 3 stands for no prefix.
  return Number(digits) * (binary ? 1024 : 1000) ** ('num kMGT'.indexOf(prefix.replace('K', 'k')) - 3)
}
