import { messageOf } from '../../../base/errors.js'
import { settlesWithin } from '../../../base/pause.js'
import { clipped, type EventFacts } from '../../../model/event.js'
import { levelOf } from '../../../model/level.js'
import { isUnready } from '../../../model/spec/health.js'
import { type Task, taskId, wasDisplaced } from '../../../model/tasks/task.js'
import { taskText } from '../../../model/tasks/task-status.js'
import { inNamespace, namespaceOf } from '../../../model/tenants/namespace.js'
import type { Change } from '../../../protocol/store/watch/changes.js'
import { serviceNameOf } from '../api/present/present.js'
import type { ControlWorld } from '../api/world.js'
import { type KeeperLoop, type KeeperWorld, keeper, type Next, type Round } from './keeper.js'

interface EventRecorderWorld extends KeeperWorld, Pick<ControlWorld, 'agentLogs'> {
  readonly node: string
  readonly term: number
}

/** The failures and changes of readiness of one service since the last round. */
interface Failures {
  readonly service: string
  /** The id of the tasks' namespace, which may be removed and created again before the round. */
  readonly namespaceId: string | undefined
  readonly first: Task[]
  /** The number of further events, by action. */
  readonly more: Map<string, number>
}

/** The pause between two commands. With the limits below, it bounds the cost of any number of failures. */
const roundMs = 1_000
const servicesPerRound = 10
const tasksPerService = 3
const linesMax = 10
/** A node that takes longer would delay the other events, so the failure is recorded without its output. */
const linesWithinMs = 2_000

/** Records the events that apply cannot derive: this leader's election, failed tasks with their last output, and changes of readiness. */
export class EventRecorder {
  readonly loop: KeeperLoop
  readonly #world: EventRecorderWorld
  /** By service id, the longest waiting first. */
  readonly #failures = new Map<string, Failures>()
  #isElectionRecorded = false

  constructor(world: EventRecorderWorld) {
    this.#world = world
    this.loop = keeper(world, { name: 'events', wakeOn: (change) => this.#notice(change), round: (round) => this.#round(round) })
  }

  #notice(change: Change): boolean {
    if (change.kind !== 'task' || change.type !== 'set') return change.kind === 'cluster'
    const { object: task, was } = change
    const hasFailed = (task.observed === 'failed' || task.observed === 'rejected') && task.observed !== was?.observed
    const changesReadiness = task.observed === 'running' && was?.observed === 'running' && isUnready(task) !== isUnready(was)
    if (!(hasFailed || changesReadiness) || wasDisplaced(task) || !this.#isSupported) return false
    const service = serviceNameOf(this.#world.store.view(), task)
    const failures = this.#failures.get(task.service) ?? {
      service,
      namespaceId: this.#namespaceIdOf(task),
      first: [] as Task[],
      more: new Map<string, number>(),
    }
    if (failures.first.length < tasksPerService) failures.first.push(task)
    else failures.more.set(summaryActionOf(task), (failures.more.get(summaryActionOf(task)) ?? 0) + 1)
    this.#failures.set(task.service, failures)
    return true
  }

  #namespaceIdOf(task: Task): string | undefined {
    return this.#world.store.view().namespace(namespaceOf(task))?.id
  }

  get #isSupported(): boolean {
    return levelOf(this.#world.store.view().cluster) >= 3
  }

  async #round({ view, signal }: Round): Promise<Next> {
    const { node, term } = this.#world
    if (this.#isSupported && !this.#isElectionRecorded) {
      this.#isElectionRecorded = true
      await this.#add([{ kind: 'leader', action: 'elected', name: view.node(node)?.name ?? node, detail: `term ${term}` }])
    }
    if (this.#failures.size === 0 || signal.aborted) return undefined
    const due = [...this.#failures].slice(0, servicesPerRound)
    for (const [service] of due) this.#failures.delete(service)
    const events = await Promise.all(due.map(([, failures]) => this.#describe(failures)))
    const isCurrent = due.map(([, { first, namespaceId }]) => this.#namespaceIdOf(first[0] as Task) === namespaceId)
    await this.#add(events.filter((_, at) => isCurrent[at]).flat())
    return { restMs: roundMs }
  }

  async #describe({ service, first, more }: Failures): Promise<readonly EventFacts[]> {
    const where = inNamespace(first[0]?.namespace)
    const describe = async (task: Task): Promise<EventFacts> => {
      const node = this.#world.store.view().node(task.node ?? '')
      const detail = clipped(node === undefined ? taskText(task) : `on ${node.name}: ${taskText(task)}`)
      return {
        kind: 'task',
        action: actionOf(task),
        name: `${service}.${task.slot}`,
        detail,
        ...(task.observed !== 'running' && { lines: await this.#lastLines(task) }),
        ...where,
      }
    }
    const events = await Promise.all(first.map(describe))
    const rest = [...more].map(
      ([action, count]): EventFacts => ({ kind: 'task', action, name: `${service}.*`, detail: `${count} more`, ...where }),
    )
    return [...events, ...rest]
  }

  /** Never rejects: if the node fails to answer, the lines read so far are returned. */
  async #lastLines(task: Task): Promise<readonly string[]> {
    const { clock, agentLogs } = this.#world
    const over = new AbortController()
    const signal = AbortSignal.any([over.signal, this.loop.signal])
    const lines: string[] = []
    const read = async (node: string): Promise<void> => {
      for await (const { text } of agentLogs(node, taskId(task), { follow: false, tail: linesMax }, signal)) {
        if (signal.aborted || lines.push(clipped(text)) === linesMax) return
      }
    }
    if (task.node !== undefined) await settlesWithin(read(task.node), clock, linesWithinMs)
    over.abort()
    return lines
  }

  /** Does not retry, because a command with an unknown outcome would record its events twice. */
  #add(events: readonly EventFacts[]): Promise<void> {
    const failed = (error: unknown): void => this.#world.logger.debug({ error: messageOf(error) }, 'events could not be recorded')
    return this.loop.submit([{ op: 'events.add', events }]).catch(failed)
  }
}

function actionOf(task: Task): string {
  if (task.observed !== 'running') return task.observed
  return isUnready(task) ? 'unready' : 'ready'
}

function summaryActionOf(task: Task): string {
  return task.observed === 'running' ? actionOf(task) : 'failed'
}
