import { messageOf } from '../../../base/errors.js'
import { settlesWithin } from '../../../base/pause.js'
import { type EventFacts, truncateEventText } from '../../../model/event.js'
import { isUnready } from '../../../model/spec/health.js'
import { type ExcerptLine, excerptOf, excerptSourceLines } from '../../../model/tasks/log-excerpt.js'
import { type Task, taskId, wasDisplaced } from '../../../model/tasks/task.js'
import { taskFailureText } from '../../../model/tasks/task-status.js'
import { inNamespace, namespaceOf } from '../../../model/tenants/namespace.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { RecordChange } from '../../../protocol/store/watch/changes.js'
import type { ControlDeps } from '../api/deps.js'
import { serviceNameOf } from '../api/present/present.js'
import { type ControllerDeps, type ControllerLoop, type ControllerRound, controllerLoop, type NextRound } from './controller.js'

interface EventRecorderDeps extends ControllerDeps, Pick<ControlDeps, 'agentLogs'> {
  readonly node: string
  readonly term: number
}

/** What has happened to one task. */
interface Incident {
  readonly task: Task
  /** The name of the node that the task's slot had to leave. */
  readonly movedFrom: string | undefined
}

/** The failures, moves and changes of readiness of one service since the last round. */
interface Incidents {
  readonly service: string
  /** The id of the tasks' namespace, which may be removed and created again before the round. */
  readonly namespaceId: string | undefined
  readonly first: Incident[]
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

/**
 * A controller on the leader that records the cluster events which the store cannot derive when it applies a command: this
 * leader's election, failed tasks with their last output, tasks that moved to another node, and changes of readiness.
 */
export class EventRecorder {
  readonly loop: ControllerLoop
  readonly #deps: EventRecorderDeps
  /** By service id, the longest waiting first. */
  readonly #incidents = new Map<string, Incidents>()
  #isElectionRecorded = false

  constructor(deps: EventRecorderDeps) {
    this.#deps = deps
    this.loop = controllerLoop(deps, {
      name: 'events',
      wakeOn: (change) => this.#onChange(change),
      round: (round) => this.#round(round),
    })
  }

  #onChange(change: RecordChange): boolean {
    if (change.kind !== 'task' || change.type !== 'set') return false
    const { object: task, was } = change
    const hasFailed = (task.observed === 'failed' || task.observed === 'rejected') && task.observed !== was?.observed
    const changesReadiness = task.observed === 'running' && was?.observed === 'running' && isUnready(task) !== isUnready(was)
    const view = this.#deps.store.view()
    const movedFrom = task.observed === 'running' && was?.observed !== 'running' ? abandonedNodeOf(view, task) : undefined
    // A displaced task ended only because its node was lost or no longer suits it, which is not a failure.
    if (!(hasFailed || changesReadiness || movedFrom !== undefined) || wasDisplaced(task)) return false
    const service = serviceNameOf(view, task)
    const incidents = this.#incidents.get(task.service) ?? {
      service,
      namespaceId: this.#namespaceIdOf(task),
      first: [] as Incident[],
      more: new Map<string, number>(),
    }
    const incident = { task, movedFrom }
    // Moves are counted apart, so that they cannot crowd out a failure and its output.
    const alike = incidents.first.filter((each) => (each.movedFrom === undefined) === (movedFrom === undefined))
    if (alike.length < tasksPerService) incidents.first.push(incident)
    else incidents.more.set(summaryActionOf(incident), (incidents.more.get(summaryActionOf(incident)) ?? 0) + 1)
    this.#incidents.set(task.service, incidents)
    return true
  }

  #namespaceIdOf(task: Task): string | undefined {
    return this.#deps.store.view().namespace(namespaceOf(task))?.id
  }

  async #round({ view, signal }: ControllerRound): Promise<NextRound> {
    const { node, term } = this.#deps
    if (!this.#isElectionRecorded) {
      this.#isElectionRecorded = true
      await this.#add([{ kind: 'leader', action: 'elected', name: view.node(node)?.name ?? node, detail: `term ${term}` }])
    }
    if (this.#incidents.size === 0 || signal.aborted) return undefined
    const due = [...this.#incidents].slice(0, servicesPerRound)
    for (const [service] of due) this.#incidents.delete(service)
    const events = await Promise.all(due.map(([, incidents]) => this.#describe(incidents)))
    const isCurrent = due.map(([, { first, namespaceId }]) => this.#namespaceIdOf((first[0] as Incident).task) === namespaceId)
    await this.#add(events.filter((_, at) => isCurrent[at]).flat())
    return { restMs: roundMs }
  }

  async #describe({ service, first, more }: Incidents): Promise<readonly EventFacts[]> {
    const where = inNamespace(first[0]?.task.namespace)
    const describe = async (incident: Incident): Promise<EventFacts> => {
      const { task, movedFrom } = incident
      const node = this.#deps.store.view().node(task.node ?? '')
      const state = node === undefined ? taskFailureText(task) : `on ${node.name}: ${taskFailureText(task)}`
      const detail = truncateEventText(movedFrom === undefined ? state : `from ${movedFrom} to ${node?.name ?? task.node}`)
      return {
        kind: 'task',
        action: actionOf(incident),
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

  /** Never rejects: if the node fails to respond, the lines read so far are returned. */
  async #lastLines(task: Task): Promise<readonly string[]> {
    const { clock, agentLogs } = this.#deps
    const over = new AbortController()
    const signal = AbortSignal.any([over.signal, this.loop.signal])
    const lines: ExcerptLine[] = []
    const read = async (node: string): Promise<void> => {
      const request = { follow: false, tail: excerptSourceLines }
      for await (const { stream, at, text } of agentLogs(node, taskId(task), request, signal)) {
        if (signal.aborted || lines.push({ stream, atMs: at.getTime(), text: truncateEventText(text) }) === request.tail) return
      }
    }
    if (task.node !== undefined) await settlesWithin(read(task.node), clock, linesWithinMs)
    over.abort()
    return excerptOf(lines, linesMax)
  }

  /** Does not retry, because a command with an unknown outcome would record its events twice. */
  #add(events: readonly EventFacts[]): Promise<void> {
    const failed = (error: unknown): void => this.#deps.logger.debug({ error: messageOf(error) }, 'events could not be recorded')
    return this.loop.submit([{ op: 'events.add', events }]).catch(failed)
  }
}

/** The name of the node on which the task's predecessor ran, if that node is now down, drained or removed. */
function abandonedNodeOf(view: StoreView, task: Task): string | undefined {
  if (task.generation === 1) return undefined
  const before = [...view.tasksOfSlot(task.service, task.slot)].findLast(
    ({ generation, node }) => generation < task.generation && node !== undefined,
  )
  // A job's next run is a new start, wherever the last one completed.
  if (before?.node === undefined || before.node === task.node || before.observed === 'complete') return undefined
  const node = view.node(before.node)
  if (node === undefined) return 'a removed node'
  return node.state === 'down' || node.availability === 'drain' ? node.name : undefined
}

function actionOf({ task, movedFrom }: Incident): string {
  if (movedFrom !== undefined) return 'moved'
  if (task.observed !== 'running') return task.observed
  return isUnready(task) ? 'unready' : 'ready'
}

function summaryActionOf(incident: Incident): string {
  return incident.task.observed === 'running' ? actionOf(incident) : 'failed'
}
