/** The plan of a change as lines for people. Pure. */
import type { FieldChange, PlannedStep, ServicePlan } from '../model/service-plan.js'
import { cut, printable } from './print.js'

const valueWidthMax = 160

export function planLines({ name, action, changes, steps, isCut, leastRunning, unplaced }: ServicePlan): readonly string[] {
  const interrupted = steps.filter(({ order }) => order === 'stop-first').length
  const rest = leastRunning === 0 ? 'for a moment no task runs' : `at least ${leastRunning} keep running`
  const lines = [
    ...changes.map(changeText),
    ...steps.map(stepText),
    ...(isCut ? [`only the first ${steps.length} steps are listed`] : []),
    ...(interrupted > 0 ? [`! ${interrupted} interrupted; ${rest}`] : []),
    ...(unplaced ? [`✖ ${unplaced.count} cannot be placed: ${unplaced.why}`] : []),
    ...(unplaced?.remedy ? [`  to make room: ${unplaced.remedy}`] : []),
  ]
  return [`${name}: ${action === 'none' ? 'no change' : action}`, ...lines.map((line) => `  ${printable(line)}`)]
}

/** A plan for `--format json`. The spec is left out, because its variables may be secret. */
export function planValue({ spec: _spec, ...plan }: ServicePlan): Omit<ServicePlan, 'spec'> {
  return plan
}

function changeText({ path, type, from, to }: FieldChange): string {
  const values = [from, to].filter((value) => value !== undefined).map((value) => cut(JSON.stringify(value), valueWidthMax))
  return `${{ added: '+', removed: '-', changed: '~' }[type]} ${path} ${values.join(' → ')}`.trimEnd()
}

function stepText({ wave, action, task, from, to, order }: PlannedStep): string {
  const where = action === 'move' ? `from ${from} to ${to}` : `on ${to ?? from}`
  return `${wave}. ${action} ${task} ${where}${order === undefined ? '' : ` (${order})`}`
}
