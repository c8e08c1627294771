/** Attributes an error to the caller's hook that threw it. Any other error of a run is the core's. */
import { messageOf } from '../../base/errors.js'
import { SimViolation } from './checks.js'
import type { SimHooks } from './sim-context.js'

/** Each hook is read by its name, because it may be a method of a class. `createCore` stands for the core, and is not wrapped. */
export function namedHooks(hooks: SimHooks): SimHooks {
  const { diskAnswers, evidence, syncFailure } = hooks
  const functions = (['found', 'carry', 'apply', 'tickLength', 'readDamaged'] as const).flatMap((name) => {
    const hook: ((...args: never[]) => unknown) | undefined = hooks[name]
    return hook === undefined ? [] : [[name, named(`hooks.${name}`, hook.bind(hooks))]]
  })
  return { diskAnswers, evidence, syncFailure, createCore: hooks.createCore, ...Object.fromEntries(functions) }
}

export function named<Args extends unknown[], Result>(name: string, hook: (...args: Args) => Result): (...args: Args) => Result {
  return (...args) => {
    try {
      return hook(...args)
    } catch (cause) {
      if (cause instanceof SimViolation) throw cause
      throw Object.assign(new SimViolation('hook-threw', `${name} threw: ${messageOf(cause)}`), { cause })
    }
  }
}
