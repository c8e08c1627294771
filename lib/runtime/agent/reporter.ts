/**
 * Reports the states of this node's tasks to the leader. Only the latest state of each task is kept, and reports are sent in
 * batches, one at a time. Every new session (the node's registration with the leader) resends all states, so a lost connection or
 * a change of leader loses nothing. Gossip is the fallback while there is no session.
 */
import { abortable } from '../../base/async/abort.js'
import { changesHealth } from '../../model/spec/health.js'
import { canAdvance, isOtherTask, isTerminal } from '../../model/tasks/task.js'
import { taskStatus } from '../../model/tasks/task-status.js'
import type { TaskReport } from '../../protocol/contract/peers/session.js'

/** The maximum number of reports in one message. The rest follows after the acknowledgement. */
export const reportsMax = 1_000

/** An additional receiver of each task's latest report. */
export interface ReportSink {
  set(report: TaskReport): void
  delete(id: string): void
}

/** Sends reports to the leader. Resolves with the ids of tasks that the cluster does not know. */
export type SendReports = (reports: readonly TaskReport[]) => Promise<{ readonly forget: readonly string[] }>

/**
 * Queues the latest state of each task until the manager acknowledges it. Changes accumulate while a message is in flight, so a
 * busy node sends few, large messages.
 */
export class StatusReporter {
  /**
   * Publishes reports through gossip, which reaches the leader without a session. Terminal states always go there, and other
   * states only while there is no session.
   */
  readonly #sink: ReportSink | undefined
  readonly #latest = new Map<string, TaskReport>()
  readonly #unacknowledged = new Set<string>()
  #changed: PromiseWithResolvers<void> = Promise.withResolvers<void>()
  #hasSession = false
  readonly #startListeners = new Set<() => void>()

  constructor(sink?: ReportSink) {
    this.#sink = sink
  }

  /** Queues a report. Returns false and drops the report if it brings neither a later state nor a change of health. */
  update(report: TaskReport): boolean {
    const last = this.#latest.get(report.id)
    // A manager that was restored from a snapshot may reuse an id. `isOtherTask` tells the two tasks apart by their creation
    // times.
    const isFirst = last === undefined || isOtherTask(last, report)
    if (!isFirst && !canAdvance(last.state, report.state) && !changesHealth(last, report)) return false
    this.#latest.set(report.id, report)
    this.#unacknowledged.add(report.id)
    if (!this.#hasSession || isTerminal(report.state)) this.#sink?.set(report)
    this.#wake()
    return true
  }

  /** Reports a running task as failing, because its program has exited and that state is not stored yet. */
  exited(id: string): void {
    const { state, createdAtMs } = this.#latest.get(id) ?? {}
    if (state === 'running')
      this.update({ id, state, ...taskStatus({ code: 'program-exited' }), ...(createdAtMs !== undefined && { createdAtMs }) })
  }

  /** Calls the listener when the leader has recorded a running task. Returns a function that unsubscribes. */
  onStarted(listener: () => void): () => void {
    this.#startListeners.add(listener)
    return () => this.#startListeners.delete(listener)
  }

  /** Stops reporting on the task. */
  forget(id: string): void {
    this.#latest.delete(id)
    this.#unacknowledged.delete(id)
    this.#sink?.delete(id)
    this.#wake()
  }

  /**
   * Reports for one session: first all known states, then the changes. Never resolves. A failure loses nothing, because the next
   * session sends all states again.
   * @throws what `send` rejects with, ERR_SKEIN_ABORTED
   */
  async run(send: SendReports, onForget: (ids: readonly string[]) => void, signal: AbortSignal): Promise<never> {
    for (const id of this.#latest.keys()) this.#unacknowledged.add(id)
    this.#hasSession = true
    try {
      for (;;) {
        const changed = this.#changed.promise
        const batch = this.#nextBatch()
        if (batch.length === 0) {
          await abortable(changed, signal, 'report')
          continue
        }
        const forget = await this.#sendBatch(batch, send)
        if (forget.length > 0) onForget(forget)
      }
    } finally {
      this.#hasSession = false
      for (const report of this.due(reportsMax)) this.#sink?.set(report)
    }
  }

  /** Sends the unacknowledged reports and returns. @throws what `send` rejects with */
  async finish(send: SendReports, signal: AbortSignal): Promise<void> {
    for (let batch = this.#nextBatch(); batch.length > 0 && !signal.aborted; batch = this.#nextBatch())
      await this.#sendBatch(batch, send)
  }

  /** At most `max` unacknowledged reports, terminal states first. After a restart all reports are unacknowledged. */
  due(max: number): readonly TaskReport[] {
    const due = [...this.#unacknowledged].flatMap((id) => this.#latest.get(id) ?? [])
    return due.sort((a, b) => Number(isTerminal(b.state)) - Number(isTerminal(a.state))).slice(0, max)
  }

  async #sendBatch(batch: readonly TaskReport[], send: SendReports): Promise<readonly string[]> {
    const { forget } = await send(batch)
    for (const report of batch) {
      if (this.#latest.get(report.id) === report) this.#unacknowledged.delete(report.id)
    }
    if (batch.some(({ state }) => state === 'running')) for (const listener of this.#startListeners) listener()
    this.#wake()
    // The id may have been assigned again while the response was on its way. That new task must stay.
    const outdated = batch.filter(({ id, createdAtMs }) => this.#latest.get(id)?.createdAtMs !== createdAtMs)
    const spared = new Set(outdated.map(({ id }) => id))
    return forget.filter((id) => !spared.has(id))
  }

  #nextBatch(): TaskReport[] {
    const batch: TaskReport[] = []
    for (const id of this.#unacknowledged) {
      const report = this.#latest.get(id)
      if (report !== undefined) batch.push(report)
      if (batch.length >= reportsMax) break
    }
    return batch
  }

  #wake(): void {
    const { resolve } = this.#changed
    this.#changed = Promise.withResolvers<void>()
    resolve()
  }
}
