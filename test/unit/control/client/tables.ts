/** A fake manager and sample records, for tests of the client code that waits for services and nodes. */
import { SkeinError } from '../../../../lib/base/errors.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'
import type { Node } from '../../../../lib/protocol/contract/nodes.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import type { Task } from '../../../../lib/protocol/contract/tasks.js'
import type { Change } from '../../../../lib/protocol/contract/watch.js'

export function serviceOf(name: string, more: Partial<Service> = {}): Service {
  const at = new Date(0)
  const spec = { name, task: { command: ['run'] } }
  const base = { id: `id-${name}`, name, version: 1, createdAt: at, updatedAt: at, spec, specVersion: 1, desired: 1, running: 0 }
  return { ...base, ...more }
}

/**
 * A healthy running task on the node w1. `slot` is the replica's number, and `generation` counts the attempts to run it. The task
 * has the `current` spec, has not `exhausted` its restart attempts, and is not on an offline node (`away`).
 */
export function taskOf(serviceName: string, slot: number, more: Partial<Task> = {}): Task {
  const generation = more.generation ?? 1
  return {
    id: `id-${serviceName}.${slot}.${generation}`,
    name: `${serviceName}.${slot}`,
    version: 1,
    createdAt: new Date(0),
    updatedAt: new Date(0),
    service: `id-${serviceName}`,
    serviceName,
    slot,
    generation,
    specVersion: 1,
    node: 'id-w1',
    nodeName: 'w1',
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

/** Fake services, tasks and nodes on a manual clock. A test changes them while `follow` runs. */
export class FakeTables implements ControlCaller {
  readonly clock = new ManualClock()
  services: Service[] = []
  tasks: Task[] = []
  nodes: Pick<Node, 'id' | 'name' | 'state' | 'availability'>[] = []
  /** The methods called so far, in order. */
  readonly requests: string[] = []
  /** The number of open watches. */
  watches = 0
  /** How long a list of tasks takes. */
  listsForMs = 0
  #notify: (() => void) | undefined

  readonly call = (async (method: string, params: { ref?: string; service?: string; node?: string }) => {
    this.requests.push(method)
    const { ref, service, node } = params
    const find = <T extends { readonly id: string; readonly name: string }>(
      kind: string,
      items: readonly T[],
      wanted = ref,
    ): T => {
      const found = items.find(({ id, name }) => id === wanted || name === wanted)
      if (found !== undefined) return found
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', `no ${kind} ${wanted}`, { kind, ref: wanted ?? '' })
    }
    if (method === 'services.get') return find('service', this.services)
    if (method === 'nodes.get') return find('node', this.nodes)
    if (this.listsForMs > 0) this.clock.advance(this.listsForMs)
    const fitting = this.tasks.filter((task) => task.service === (service ?? task.service) && task.node === (node ?? task.node))
    if (service !== undefined && fitting.length === 0) find('service', this.services, service)
    return { items: fitting, version: 1, stale: false, atMs: this.clock.wallMs() }
  }) as unknown as ControlCaller['call']

  readonly stream = ((method: string, _params: unknown, signal: AbortSignal) =>
    method === 'logs' ? [] : this.#watch(signal)) as unknown as ControlCaller['stream']

  async *#watch(signal: AbortSignal): AsyncGenerator<Change> {
    this.watches++
    try {
      while (!signal.aborted) {
        await new Promise<void>((resolve) => {
          this.#notify = resolve
          signal.addEventListener('abort', () => resolve(), { once: true })
        })
        yield { type: 'resync', version: 1 }
      }
    } finally {
      this.watches--
    }
  }

  /** Signals a change to the watch, lets pending work finish, then advances the clock. */
  async pass(ms: number): Promise<void> {
    this.#notify?.()
    await settled()
    this.clock.advance(ms)
    await settled()
  }
}

async function settled(): Promise<void> {
  for (let tick = 0; tick < 5; tick++) await new Promise((resolve) => setImmediate(resolve))
}
