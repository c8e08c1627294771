/**
 * Shows the progress of a deploy, stop or drain on stderr: a redrawn block on a terminal, otherwise one line per change. A slot
 * is one replica of a service, such as `web.2`. A task is `away` when its node is down.
 */

import { waitsForData } from '../../../model/data/volume.js'
import { hasReason } from '../../../model/tasks/task-status.js'
import type { Progress, TaskRest } from '../../../protocol/contract/watch.js'
import type { CliSession } from '../session.js'
import { type Paint, paintFor, printable, truncateToWidth, widthOf } from './print.js'

export interface ProgressRenderer {
  /** @param name The name of the service or node. */
  show(name: string, progress: Progress): void
  /** Called after the last update. */
  end(): void
}

const barWidthMax = 30
const barWidthMin = 5
const outputColumnsMax = 500
/** Rows kept free around a redrawn block, so that it never scrolls. */
const rowsAround = 4
/** A task that takes longer to stop is listed, so that the user sees what the command waits for. */
const slowStopMs = 2_000

/** Transient states before `running`. They need no attention. */
const transientStates: ReadonlySet<string> = new Set(['new', 'assigned', 'accepted', 'preparing', 'ready', 'starting'])

/** What has already been printed for one service or node. */
interface Printed {
  /** The printed states, by slot. */
  readonly slots: Map<number, Set<string>>
  /** Slots that have reported a problem. */
  readonly problemSlots: Set<number>
  /** Tasks already listed as slow to stop, or as being on a node that is down. */
  readonly named: Set<string>
  last: Progress
  cancelNaming: (() => void) | undefined
}

/** Prints a line when a slot runs or reports a problem. A slot that keeps retrying prints each distinct line once. */
export class LineRenderer implements ProgressRenderer {
  readonly #session: CliSession
  readonly #printed = new Map<string, Printed>()
  readonly #crashed = new Set<string>()

  constructor(session: CliSession) {
    this.#session = session
  }

  show(name: string, progress: Progress): void {
    const printed = this.#printed.get(name) ?? {
      slots: new Map(),
      problemSlots: new Set(),
      named: new Set(),
      last: progress,
      cancelNaming: undefined,
    }
    const reason = reasonText(progress)
    if (reason !== undefined && (!this.#printed.has(name) || reason !== reasonText(printed.last)))
      this.#print(`${name} ${reason}`)
    this.#printed.set(name, printed)
    printed.last = progress
    for (const { failure, ...each } of progress.slots) {
      if (failure !== undefined)
        this.#showSlot(name, { slot: each.slot, state: 'failed', node: undefined, why: failure }, printed)
      this.#showSlot(name, each, printed)
    }
    for (const line of newCrashLines(name, progress, this.#crashed)) this.#session.output.quote(line)
    const present = new Set(progress.slots.map(({ slot }) => slot))
    // `ending` lists the tasks that should stop, but whose processes may still run.
    const ending = new Set(progress.ending?.map((task) => task.name))
    for (const slot of printed.slots.keys()) {
      if (present.has(slot) || ending.has(`${name}.${slot}`)) continue
      printed.slots.delete(slot)
      this.#print(`${name}.${slot} removed`)
    }
    this.#printTasksOnDownNodes(printed)
    if (progress.ending !== undefined)
      printed.cancelNaming ??= this.#session.deps.clock.after(slowStopMs, () => this.#printStoppingTasks(printed))
  }

  end(): void {
    for (const { cancelNaming } of this.#printed.values()) cancelNaming?.()
  }

  #showSlot(name: string, each: Progress['slots'][number], { slots, problemSlots }: Printed): void {
    const { slot, state, node, why } = each
    const printedStates = slots.get(slot) ?? new Set()
    slots.set(slot, printedStates)
    if ((transientStates.has(state) && !waitsForData(each)) || hasReason(each, 'waiting-for-node')) {
      // An update is replacing the running task, so print the next `running` again.
      if (!problemSlots.has(slot)) printedStates.clear()
      return
    }
    if (state !== 'running') problemSlots.add(slot)
    // Do not repeat a reason just because the node differs.
    const key = `${state} ${state === 'running' ? node : why}`
    if (printedStates.has(key)) return
    printedStates.add(key)
    this.#print(`${name}.${slot} ${slotText(each)}`)
  }

  #printTasksOnDownNodes({ last: { away = [] }, named }: Printed): void {
    for (const { task, name, node } of away) {
      // A task that was listed as slow to stop is listed again when its node goes down.
      if (named.has(`${task} away`)) continue
      named.add(`${task} away`)
      this.#print(awayText(name, node))
    }
  }

  #printStoppingTasks(printed: Printed): void {
    printed.cancelNaming = undefined
    for (const rest of printed.last.ending ?? []) {
      const key = `${rest.task} ${rest.obstacle}`
      if (printed.named.has(key)) continue
      printed.named.add(key)
      this.#print(endingText(rest))
    }
  }

  #print(text: string): void {
    this.#session.output.print(printable(text))
  }
}

/** A block that is drawn over itself: each service or node with a bar, and below it what it waits for. */
export class BlockRenderer implements ProgressRenderer {
  readonly #session: CliSession
  readonly #paint: Paint
  readonly #displayed = new Map<string, Progress>()
  readonly #crashed = new Set<string>()
  #height = 0

  constructor(session: CliSession) {
    this.#session = session
    this.#paint = paintFor(session.deps.stderr, session.deps.env)
  }

  show(name: string, progress: Progress): void {
    this.#displayed.set(name, progress)
    const { stderr } = this.#session.deps
    const rowsMax = Math.max(1, (stderr.rows ?? 24) - rowsAround)
    const columns = stderr.columns ?? 80
    // Show unfinished items first, in case the screen is too small for all.
    const all = [...this.#displayed].sort(([, a], [, b]) => Number(a.phase === 'converged') - Number(b.phase === 'converged'))
    const slotsEach = Math.max(0, Math.floor((rowsMax + 2) / all.length) - 2)
    const lines = all.slice(0, rowsMax).flatMap(([each, at]) => this.#drawOne(each, at, columns, slotsEach))
    if (all.length > rowsMax) lines.push(`and ${all.length - rowsMax} more`)
    const up = this.#height === 0 ? '' : `\u001b[${this.#height}A\u001b[J`
    // A crash's output goes above the block, where it stays.
    stderr.write(`${up}${[...newCrashLines(name, progress, this.#crashed), ...lines].join('\n')}\n`)
    this.#height = lines.length
  }

  end(): void {}

  #drawOne(name: string, progress: Progress, columns: number, rowsMax: number): readonly string[] {
    const { running, desired, phase, slots, ending = [], away = [] } = progress
    const before = `${printable(name)}  ${running}/${desired}  `
    const barWidth = Math.max(barWidthMin, Math.min(barWidthMax, columns - widthOf(before) - phase.length - 3))
    const filled = desired === 0 ? barWidth : Math.round((barWidth * Math.min(running, desired)) / desired)
    const head = truncateToWidth(`${before}${'█'.repeat(filled)}${'░'.repeat(barWidth - filled)}  ${phase}`, columns - 1)
    const sorted = [...slots].sort((a, b) => Number(a.state === 'running') - Number(b.state === 'running') || a.slot - b.slot)
    const reason = reasonText(progress)
    const texts = [
      ...(reason === undefined ? [] : [{ tone: 'waiting' as const, text: reason }]),
      ...away.map((task) => ({ tone: 'waiting' as const, text: awayText(task.name, task.node) })),
      ...ending.map((task) => ({ tone: 'waiting' as const, text: endingText(task) })),
      ...sorted.map((slot) => ({
        tone: slot.state === 'running' ? ('good' as const) : ('waiting' as const),
        text: `${name}.${slot.slot}  ${slotText(slot)}`,
      })),
    ]
    const lines = texts
      .slice(0, rowsMax)
      .map(({ tone, text }) => this.#paint(tone, truncateToWidth(`  ${printable(text)}`, columns - 1)))
    if (rowsMax > 0 && texts.length > rowsMax) lines.push(`  and ${texts.length - rowsMax} more`)
    return [head, ...lines]
  }
}

/** @param printed What has been printed for which service. This adds to it. */
function newCrashLines(
  name: string,
  { crashOutput, startFailure, hasAdvice }: Progress,
  printed: Set<string>,
): readonly string[] {
  const once = (key: string, lines: readonly string[]): readonly string[] => (!printed.has(key) && printed.add(key) ? lines : [])
  const heading = `${name} has crashed, and the wait continues while it restarts; its last output:`
  const lines = [
    ...(hasAdvice ? once(`${name} advice`, [`warning: ${startFailure}`]) : []),
    ...(crashOutput ? once(`${name} output`, [heading, ...crashOutput.map((line) => `  ${line}`)]) : []),
  ]
  return lines.map((line) => truncateToWidth(printable(line), outputColumnsMax))
}

function reasonText({ phase, reason }: Progress): string | undefined {
  return reason && `${phase === 'rolling-back' ? 'is rolling back' : 'is blocked'}: ${reason}`
}

function endingText({ name, node, isKept, obstacle = 'its process has not exited yet' }: TaskRest): string {
  if (isKept) return `${name} still runs on ${node}, until it is replaced or, if it is a migration, has finished`
  return `${name} is stopping on ${node}: ${obstacle}`
}

function awayText(name: string, node: string): string {
  return `not waiting for ${name}: its node ${node} is down`
}

function slotText({ state, node, why, failure }: Progress['slots'][number]): string {
  if (failure !== undefined) return printable(`failed: ${failure}; the next task is ${state}`)
  const where = node === undefined ? '' : ` ${node}`
  return printable(`${state}${where}${why === '' || state === 'running' ? '' : `: ${why}`}`)
}
