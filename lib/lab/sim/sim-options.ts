/**
 * The options of the deterministic Raft simulator. Hooks inject bugs, to prove that the simulator's checks catch them. Unknown
 * hooks are rejected, because a run without its bug would prove nothing.
 */

import { SkeinError } from '../../base/errors.js'
import { kindOf } from '../../base/user-code.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import { type CheckName, claims } from './checks.js'
import type { SimHooks } from './sim-context.js'
import { type Ingredient, ingredients, type SimPlan } from './sim-plan.js'

/** The seed that determines a simulation, and the faults and checks that it leaves out. */
export interface SimOptions {
  /** A whole number; the same one gives the same run. */
  readonly seed: number
  /** The number of events in the safety phase, during which faults are injected. Default 2,500. */
  readonly eventsMax?: number | undefined
  /** Fault types and activities to disable. Default none. */
  readonly without?: Iterable<Ingredient> | undefined
  /** Checks that do not fail the simulation, to find out whether other checks catch the same bug. Default none. */
  readonly skip?: Iterable<CheckName> | undefined
  /** Injects bugs, or replaces the Raft core. */
  readonly hooks?: SimHooks | undefined
  /** Changes the plan that was derived from the seed, to focus on one scenario. */
  readonly adjust?: ((plan: SimPlan) => SimPlan) | undefined
  /** Takes one line for everything that happens. */
  readonly trace?: ((line: string) => void) | undefined
}

/** Programs spread a verdict or the result of `shrink` into the options. */
export const resultFields = ['outcome', 'step', 'counts', 'check', 'message', 'error']

/** A hook is a function, or one of a few fixed strings. */
const hooks: Record<keyof SimHooks, readonly string[] | 'function'> = {
  createCore: 'function',
  found: 'function',
  carry: 'function',
  apply: 'function',
  diskAnswers: ['when-durable', 'at-once', 'after-a-while'],
  tickLength: 'function',
  evidence: ['believed', 'ignored'],
  syncFailure: ['stops-the-node', 'goes-unnoticed'],
  readDamaged: 'function',
}

/**
 * Validates the options, and copies the iterables into arrays so that each is read only once.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function checkedOptions(options: SimOptions): SimOptions {
  const { seed, eventsMax = 0, without = [], skip = [] } = options ?? {}
  if (!Number.isSafeInteger(seed)) throw invalid('seed', 'a whole number', seed)
  if (!Number.isSafeInteger(eventsMax) || eventsMax < 0) throw invalid('eventsMax', 'a whole number from 0', eventsMax)
  const misplaced = Object.keys(options).find((name) => name === 'hook' || Object.hasOwn(hooks, name))
  if (misplaced !== undefined) throw invalid('options', 'hooks inside the option hooks', misplaced)
  warnOfUnknownOptions('simulate', options, ['seed', 'eventsMax', 'without', 'skip', 'hooks', 'adjust', 'trace'], {
    ignored: resultFields,
  })
  oneOf('hooks', Object.keys(options.hooks ?? {}), Object.keys(hooks))
  for (const [name, hook] of Object.entries(options.hooks ?? {}).filter(([, each]) => each !== undefined)) {
    const expected = hooks[name as keyof SimHooks]
    if (expected !== 'function') oneOf(`hooks.${name}`, [hook], expected)
    else if (typeof hook !== 'function') throw invalid(`hooks.${name}`, 'a function', hook)
  }
  return { ...options, without: oneOf('without', [...without], ingredients), skip: oneOf('skip', [...skip], Object.keys(claims)) }
}

/** Checks what `adjust` has made of a plan. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkedPlan(adjusted: SimPlan, plan: SimPlan): SimPlan {
  const missing = Object.entries(plan).find(([key, value]) => typeof value === 'object' && !adjusted?.[key as keyof SimPlan])
  if (missing === undefined) {
    checkFields(adjusted, plan, 'plan')
    return adjusted
  }
  const got = typeof adjusted === 'object' && adjusted !== null ? `one without ${missing[0]}` : kindOf(adjusted)
  throw invalid('adjust', 'it to return the whole plan, as (plan) => ({ ...plan, nodes: 3 }) does', got)
}

/** A missing number would make the virtual time NaN, and the run endless. */
function checkFields(adjusted: object, original: object, path: string): void {
  for (const [name, was] of Object.entries(original)) {
    const [value, at] = [Reflect.get(adjusted, name) as unknown, `${path}.${name}`]
    if (value === undefined) throw invalid('adjust', `it to keep ${at}, as { ...${path}, … } does`, value)
    if (typeof was === 'object') checkFields(value as object, was as object, at)
    if (typeof was !== 'number' || name === 'seed') continue
    const max = name.endsWith('Rate') ? 1 : Number.POSITIVE_INFINITY
    if (!(typeof value === 'number' && value >= 0 && value <= max))
      throw invalid('adjust', `${at} to be ${max === 1 ? 'a probability from 0 to 1' : 'a number from 0'}`, value)
  }
}

export function oneOf<Name>(option: string, names: readonly Name[], known: readonly unknown[]): readonly Name[] {
  for (const name of names) if (!known.includes(name)) throw invalid(option, `one of ${known.join(', ')}`, name)
  return names
}

export function invalid(option: string, expected: string, got: unknown): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `simulate: ${option}: expected ${expected}, got ${String(got)}`, {
    option,
    got,
  })
}
