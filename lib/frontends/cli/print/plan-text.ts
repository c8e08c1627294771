/** Formats the plan (dry run) of a service change or node drain, and chooses its exit code. No I/O happens here. */

import type { DrainedService, FieldChange, PlannedStep, ServicePlan } from '../../../model/tasks/service-plan.js'
import { qualifiedName } from '../../../model/tenants/namespace.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { printable, truncateToWidth } from './print.js'

const valueWidthMax = 160

export function planLines({
  name,
  action,
  changes,
  steps,
  isCut,
  leastRunning,
  unplaced,
  memberWait,
}: Omit<ServicePlan, 'spec' | 'version'>): readonly string[] {
  const interrupted = steps.filter(({ order }) => order === 'stop-first').length
  const rest = leastRunning === 0 ? 'for a moment no task runs' : `at least ${leastRunning} keep running`
  const lines = [
    ...changes.map(changeText),
    ...steps.map(stepText),
    ...(isCut ? [`only the first ${steps.length} steps are listed`] : []),
    ...(interrupted > 0 ? [`! ${interrupted} interrupted; ${rest}`] : []),
    ...(memberWait ? [`! the update ${memberWait}`] : []),
    ...(unplaced ? [`✖ ${unplaced.count} cannot be placed: ${unplaced.why}`] : []),
    ...(unplaced?.remedy ? [`  to fix that: ${unplaced.remedy}`] : []),
  ]
  return [`${name}: ${action === 'none' ? 'no change' : action}`, ...lines.map((line) => `  ${printable(line)}`)]
}

/** The services whose tasks a drain stops without a replacement. */
export function strandedLines(
  plans: readonly DrainedService[],
  node: string,
  { moveVolumes }: { readonly moveVolumes?: boolean | undefined },
): readonly string[] {
  return plans.flatMap((plan) => {
    const { unplaced, data = [] } = plan
    // Tasks that wait for volume data on the drained node are not stranded if `--move-volumes` moves that data.
    const waitsForData = data.some(({ fate }) => fate === 'waits')
    if (unplaced === undefined || (waitsForData && moveVolumes)) return []
    const tasks = `${unplaced.count === 1 ? 'a task' : `${unplaced.count} tasks`} of ${qualifiedName(plan, plan.name)}`
    const move = waitsForData ? `skein node drain ${node} --move-volumes moves the data, and ` : ''
    return printable(
      `the drain stops ${tasks} that no other node can run: ${unplaced.why}; ${move}skein node activate ${node} ends the drain`,
    )
  })
}

/** A plan for `--format json`. The spec is left out, because its variables may be secret. */
export function planValue({ spec: _spec, ...plan }: ServicePlan): Omit<ServicePlan, 'spec'> {
  return plan
}

export const planExitCodeHelp = 'exit 0 without changes, 6 with changes, and 4 if something cannot be placed'

/** The exit code of a plan with `--exit-code`. */
export function planExitCode(plans: readonly ServicePlan[], { hasOtherChanges = false } = {}): ExitCode {
  if (plans.some(({ unplaced }) => unplaced !== undefined)) return exitCodes.exhausted
  return hasOtherChanges || plans.some(({ action }) => action !== 'none') ? exitCodes.changes : exitCodes.done
}

function changeText({ path, type, from, to }: FieldChange): string {
  const values = [from, to]
    .filter((value) => value !== undefined)
    .map((value) => truncateToWidth(JSON.stringify(value), valueWidthMax))
  return `${{ added: '+', removed: '-', changed: '~' }[type]} ${path} ${values.join(' → ')}`.trimEnd()
}

function stepText({ wave, action, task, from, to, order }: PlannedStep): string {
  const where = action === 'move' ? `from ${from} to ${to}` : `on ${to ?? from}`
  return `${wave}. ${action} ${task} ${where}${order === undefined ? '' : ` (${order})`}`
}
