/**
 * Replays one history of the orchestrator's model checker, and continues until the service has settled. A history such as
 * `lose n1,2,scale 1` lists commands and faults ("disturbances"). A number stands for that many steps of normal progress.
 */
import { disturbancesIn } from './disturbances.js'
import { checkRest } from './properties.js'
import { stepsMax } from './search.js'
import { type State, Violation } from './state.js'
import type { Stepper } from './steps.js'

export class UsageError extends Error {}

/** Returns the violation, if there is one. @throws {UsageError} if a disturbance is not possible at its step */
export function replay(stepper: Stepper, history: string, print: (line: string) => void = () => {}): string | undefined {
  const s = stepper.state
  const fromMs = s.nowMs
  // Applies one disturbance, or one step of progress for ''. Returns false if the command is refused or the service has settled.
  const take = (step: string): boolean => {
    if (step !== '' && !disturbancesIn(s).includes(step))
      throw new UsageError(
        `'${step}' is not possible here; expected a number of steps, or one of: ${disturbancesIn(s).join(', ')}`,
      )
    try {
      return step === '' ? stepper.progress() : stepper.disturb(step)
    } finally {
      print(`${(s.nowMs - fromMs) / 1000} s ${step && `${step.toUpperCase()} `}${describe(s)}`)
    }
  }
  try {
    for (const step of history.split(',').map((each) => each.trim()))
      if (/^\d{1,3}$/.test(step)) for (let left = Number(step); left > 0; left--) take('')
      else if (!take(step)) print('the command was refused')
    for (let steps = 0; take(''); steps++)
      if (steps > stepsMax) return s.service.rollout?.phase === 'paused' ? undefined : 'never rests'
    // The settled service must have finished its rollout and run the right tasks, unless the rollout is paused.
    checkRest(s)
    return undefined
  } catch (error) {
    if (error instanceof Violation) return error.message
    throw error
  }
}

/**
 * One line with the nodes that are not ready, the live tasks and the rollout's state. A task is written
 * `SLOT.GENERATION COMMAND NODE OBSERVED>DESIRED`. `trialSlots` are the replicas that try the new version first.
 */
function describe(s: State): string {
  const { phase = '', reason = '', trialSlots, done } = s.service.rollout ?? {}
  const nodes = [...s.tables.nodes()].flatMap(({ name, state }) => (state === 'ready' ? [] : `${name} ${state}`))
  const tasks = s.allLive.map((task) => {
    const { service, slot, generation, observed, desired } = task
    const name = `${service === s.service.id ? '' : `${s.tables.service(service)?.spec.name}.`}${slot}.${generation}`
    return `${name} ${s.programOf(task)} ${s.nodeOf(task)?.name ?? '-'} ${observed}${observed === desired ? '' : `>${desired}`}`
  })
  return [...nodes, ...tasks, phase, trialSlots?.length && done === 0 && `trial in ${trialSlots.join()}`, reason]
    .filter(Boolean)
    .join(' | ')
}

/** Reads a flag whose value is a list of known names. */
export function listOf<Name extends string>(
  flag: string,
  input: string | undefined,
  known: readonly Name[],
): readonly Name[] | undefined {
  return input?.split(',').map((text) => {
    const name = known.find((each) => each === text.trim())
    if (name === undefined) throw new UsageError(`${flag}: expected some of ${known.join(', ')}, got '${text.trim()}'`)
    return name
  })
}
