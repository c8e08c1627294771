/** The options of a simulation. Unknown hooks are refused, because a run without its planted bug would prove nothing. */
import { SkeinError } from '../../base/errors.js'
import { type CheckName, claims } from './checks.js'
import type { SimHooks } from './sim-context.js'
import { type Ingredient, ingredients, type SimPlan } from './sim-plan.js'

/** The seed that determines a simulation, and the faults and checks that it leaves out. */
export interface SimOptions {
  /** A whole number; the same one gives the same run. */
  readonly seed: number
  /** Events of the safety phase. Default 2,500. */
  readonly eventsMax?: number | undefined
  /** What is left out of the run. Default nothing. */
  readonly without?: Iterable<Ingredient> | undefined
  /** Checks that do not fail the run, to see what else notices. Default none. */
  readonly skip?: Iterable<CheckName> | undefined
  /** Bugs to put in, or another core. */
  readonly hooks?: SimHooks | undefined
  /** Changes the plan that the seed gave, to look at one corner more closely. */
  readonly adjust?: ((plan: SimPlan) => SimPlan) | undefined
  /** Takes one line for everything that happens. */
  readonly trace?: ((line: string) => void) | undefined
}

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

/** Reads each iterable once. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkedOptions(options: SimOptions): SimOptions {
  const { seed, eventsMax = 0, without = [], skip = [] } = options ?? {}
  if (!Number.isSafeInteger(seed)) throw invalid('seed', 'a whole number', seed)
  if (!Number.isSafeInteger(eventsMax) || eventsMax < 0) throw invalid('eventsMax', 'a whole number from 0', eventsMax)
  // Other fields are allowed, because programs spread a verdict or the result of `shrink` into the options.
  const misplaced = Object.keys(options).find((name) => name === 'hook' || Object.hasOwn(hooks, name))
  if (misplaced !== undefined) throw invalid('options', 'hooks inside the option hooks', misplaced)
  oneOf('hooks', Object.keys(options.hooks ?? {}), Object.keys(hooks))
  for (const [name, hook] of Object.entries(options.hooks ?? {}).filter(([, each]) => each !== undefined)) {
    const expected = hooks[name as keyof SimHooks]
    if (expected !== 'function') oneOf(`hooks.${name}`, [hook], expected)
    else if (typeof hook !== 'function') throw invalid(`hooks.${name}`, 'a function', hook)
  }
  return { ...options, without: oneOf('without', [...without], ingredients), skip: oneOf('skip', [...skip], Object.keys(claims)) }
}

export function oneOf<Name>(option: string, names: readonly Name[], known: readonly unknown[]): readonly Name[] {
  for (const name of names) if (!known.includes(name)) throw invalid(option, `one of ${known.join(', ')}`, name)
  return names
}

function invalid(option: string, expected: string, got: unknown): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `simulate: ${option}: expected ${expected}, got ${String(got)}`, {
    option,
    got,
  })
}
