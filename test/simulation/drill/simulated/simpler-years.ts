/**
 * Generates the candidates for shrinking a failing "year", the list of steps of one simulated chaos test. The largest reductions
 * come first. Every candidate is strictly simpler, so shrinking terminates. Pure.
 */
import type { Action, Step } from '../steps.js'

export function* simplerYears(steps: readonly Step[]): Generator<readonly Step[]> {
  for (let length = steps.length; length > 0; length >>= 1)
    for (let from = steps.length - length; from >= 0; from--) yield steps.toSpliced(from, length)
  for (const [at, step] of steps.entries()) for (const simpler of simplerSteps(step)) yield steps.with(at, simpler)
}

/** `meanwhile` is a fault that starts `afterSeconds` into the step's action. */
function* simplerSteps({ action, meanwhile }: Step): Generator<Step> {
  if (meanwhile !== undefined) {
    yield { action }
    yield { action: meanwhile.action }
    if (meanwhile.afterSeconds > 0) yield { action, meanwhile: { ...meanwhile, afterSeconds: 0 } }
    for (const simpler of simplerActions(meanwhile.action)) yield { action, meanwhile: { ...meanwhile, action: simpler } }
  }
  for (const simpler of simplerActions(action)) yield { action: simpler, ...(meanwhile && { meanwhile }) }
}

function* simplerActions<A extends Action>(action: A): Generator<A> {
  if ('version' in action && action.version !== 'good') yield { ...action, version: 'good' }
  if ('seconds' in action)
    for (const seconds of [2, 5, 10, 15, 20, 30]) if (seconds < action.seconds) yield { ...action, seconds }
}
