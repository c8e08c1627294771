/** Refuses options that a simulation would ignore. A run without its planted bug would pass, and prove nothing. */
import { SkeinError } from '../../base/errors.js'
import { claims } from './checks.js'
import type { SimOptions } from './raft-sim.js'
import { ingredients } from './sim-plan.js'
import type { SimHooks } from './sim-world.js'

/** A hook is a function, or one of some words. */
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
const optionNames: readonly (keyof SimOptions)[] = ['seed', 'eventsMax', 'without', 'skip', 'hooks', 'adjust', 'trace']

/** Reads each iterable once. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkedOptions(options: SimOptions): SimOptions {
  const { seed, eventsMax = 0, without = [], skip = [] } = options ?? {}
  if (!Number.isSafeInteger(seed)) throw invalid('seed', 'a whole number', seed)
  if (!Number.isSafeInteger(eventsMax) || eventsMax < 0) throw invalid('eventsMax', 'a whole number from 0', eventsMax)
  oneOf('options', Object.keys(options), optionNames)
  oneOf('hooks', Object.keys(options.hooks ?? {}), Object.keys(hooks))
  for (const [name, hook] of Object.entries(options.hooks ?? {}).filter(([, each]) => each !== undefined)) {
    const expected = hooks[name as keyof SimHooks]
    if (expected !== 'function') oneOf(`hooks.${name}`, [hook], expected)
    else if (typeof hook !== 'function') throw invalid(`hooks.${name}`, 'a function', hook)
  }
  return { ...options, without: oneOf('without', [...without], ingredients), skip: oneOf('skip', [...skip], Object.keys(claims)) }
}

function oneOf<Name>(option: string, names: readonly Name[], known: readonly unknown[]): readonly Name[] {
  for (const name of names) if (!known.includes(name)) throw invalid(option, `one of ${known.join(', ')}`, name)
  return names
}

function invalid(option: string, expected: string, got: unknown): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `simulate: ${option}: expected ${expected}, got ${String(got)}`, {
    option,
    got,
  })
}
