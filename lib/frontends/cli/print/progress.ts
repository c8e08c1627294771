/**
 * Prints progress events on stderr while a command waits for the cluster. Ctrl-C stops only the waiting: the operation continues.
 */

import { isSkeinError } from '../../../base/errors.js'
import { visibleMessage } from '../../../base/text/escape-controls.js'
import type { WarningListener } from '../../../model/warning.js'
import type { GoalOutcome, LongCall, NamedGoal, Remark, WaitEvent } from '../../../protocol/contract/waiting.js'
import { exitCodeOf, exitCodes } from '../exit-codes.js'
import { codeOf } from '../failure.js'
import type { CliSession } from '../session.js'
import { BlockRenderer, LineRenderer, type ProgressRenderer } from './progress-view.js'

/** The options of a long call: the command's signal and time limit, and a listener that prints. */
export function progressOptions(session: CliSession): LongCall<WaitEvent> & { readonly onProgress: (event: WaitEvent) => void } {
  const { deps, output, signal, remainingMs } = session
  let view: ProgressRenderer | undefined
  // A call waits for goals, such as a service that runs its spec or a node that is drained. Each wait emits `waiting`, any number
  // of `progress` events, and `waited`, whose `open` lists the goals that an abort left unfinished. `unmet` reports goals that
  // have failed for good.
  const onProgress = (event: WaitEvent): void => {
    if (event.type === 'waiting')
      view = output.options.quiet
        ? undefined
        : new (deps.stderr.isTTY && !session.isPrintingLogs ? BlockRenderer : LineRenderer)(session)
    else if (event.type === 'progress') view?.show(event.name, event.progress)
    else if (event.type === 'waited') {
      view?.end()
      const timedOut = event.outcomes.filter(({ error }) => exitCodeOf(error) === exitCodes.timedOut)
      for (const each of signal.aborted ? event.open : timedOut) output.print(continuesInBackgroundText(each))
    } else if (event.type === 'unmet') printUnmet(session, event.outcomes, event.errors)
    else printNotice(session, event)
  }
  // The progress and the result show all other warnings.
  const onWarning: WarningListener = (text, { code }) => {
    if (code === 'service' || code === 'option') output.warn(text)
  }
  return { signal, ...(remainingMs !== undefined && { deadlineMs: remainingMs }), onProgress, onWarning }
}

const imageWarnings = new WeakMap<CliSession, Set<string>>()

export function printNotice(session: CliSession, { type, about, text, details = [] }: Remark): void {
  if (type === 'warning' && about === 'image') {
    // A command may learn the same fact when it resolves an image, and again when it waits.
    const printed = imageWarnings.get(session) ?? new Set()
    if (printed.has(text)) return
    imageWarnings.set(session, printed.add(text))
  }
  // The note about `prune` begins with the name of that option.
  const prefix = type === 'warning' ? 'warning: ' : about === 'prune' ? '--' : ''
  if (about === 'stale') session.output.printStale()
  else session.output.print([`${prefix}${text}`, ...details.map((line) => `  ${line}`)])
}

/** Prints the services that converged, and all errors except the first, which is printed when the command fails with it. */
function printUnmet({ output }: CliSession, outcomes: readonly GoalOutcome[], errors: readonly Error[]): void {
  for (const each of outcomes) if (each.error === undefined && each.goal.type === 'converged') output.print(reachedText(each))
  for (const error of errors)
    if (isSkeinError(error, 'ERR_SKEIN_TASKS_EXHAUSTED') && error.detail.task !== undefined && !isRejected(error.detail.task))
      output.print(`logs of the failing task: skein task logs ${taskRef(error.detail.task)}`)
  for (const error of errors.slice(1)) output.print(visibleMessage(`✖ ${codeOf(error)}: ${error.message}`).split('\n'))
}

/** The line for a service that has converged, or whose processes have ended. */
export function reachedText({ name, goal, running, desired, tookMs, away }: GoalOutcome): string {
  const what =
    goal.type === 'converged'
      ? ` converged: ${running}/${desired} in ${(tookMs / 1000).toFixed(1)}s`
      : ': its processes have exited'
  return `✔ ${name}${what}${away.length === 0 ? '' : `; not waited for, since their nodes are down: ${away.join(', ')}`}`
}

function continuesInBackgroundText({ name, goal }: NamedGoal): string {
  switch (goal.type) {
    case 'converged':
      return `${name} continues in the background; nothing is undone (skein service ps ${name})`
    case 'removed':
      return `${name} is removed; its processes stop in the background`
    case 'stopped':
      return `${name} stays stopped; its processes end in the background (skein service ps ${name})`
    case 'drained':
      return `${name} stays drained; its tasks stop in the background (skein task ls --node ${name})`
  }
}

function taskRef(task: unknown): string {
  if (typeof task === 'object' && task !== null && 'id' in task) return String(task.id)
  return String(task)
}

/** A rejected task never started, so it has no logs. */
function isRejected(task: unknown): boolean {
  return typeof task === 'object' && task !== null && 'observed' in task && task.observed === 'rejected'
}
