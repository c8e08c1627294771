/**
 * Checks that a new service spec must pass before it is written to the Raft log. They never run when the log is applied: older
 * logs hold specs that fail these checks, and replaying those logs must give the same state. Pure.
 */

import { isDeepStrictEqual } from 'node:util'
import { invalidSpecError } from '../validate.js'
import { readConstraints } from './constraints.js'
import { rejectModeChange } from './resolve-mode.js'
import { markChecked, resolveServiceSpec } from './resolve-service.js'
import type { ConfigUse, ResolvedServiceSpec, SecretUse, ServiceSpec } from './service.js'

/**
 * Validates a spec for storing. Lists that are equivalent to those of the current spec keep their current order.
 * With `autoscale`, the replicas are dropped.
 * @param was The service's current spec, if any. An unchanged restart policy is not checked again.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
export function newServiceSpec(input: unknown, was?: ServiceSpec): ServiceSpec {
  const { spec: fullSpec, resolved } = resolveServiceSpec(input)
  const { mode: _ignored, ...withoutReplicas } = fullSpec
  const spec = fullSpec.autoscale === undefined ? fullSpec : withoutReplicas
  if (was !== undefined) rejectModeChange(was, spec)
  if (was === undefined || !isDeepStrictEqual(spec.restart, was.restart)) rejectLimitOutOfReach(resolved)
  return markChecked(was === undefined ? spec : inOrderOf(was, spec))
}

/** Restarts are at least `delayMs` apart. A window too short to hold `attemptsMax` restarts would silently disable the limit. */
function rejectLimitOutOfReach({ restart: { delayMs, attemptsMax, windowMs } }: ResolvedServiceSpec): void {
  if (windowMs === 0 || attemptsMax === 0 || windowMs > attemptsMax * delayMs) return
  const restarts = attemptsMax === 1 ? '1 restart' : `${attemptsMax} restarts`
  const message = `is too short for restart.attemptsMax: ${restarts}, each after a delay of ${delayMs} ms, never fall within ${windowMs} ms, so nothing would limit them; choose more than ${attemptsMax * delayMs} ms, a shorter restart.delayMs, or leave the window out to count all restarts`
  throw invalidSpecError('restart.windowMs', message, windowMs)
}

/**
 * Keeps each list of `was` that differs from the new list only in order or notation. The store compares lists item by item, so
 * reordering the networks would otherwise restart every task.
 */
export function inOrderOf(was: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const { task, placement } = spec
  const networks = sameOr(was.task.networks, task.networks, (name) => name)
  const secrets = sameOr(was.task.secrets, task.secrets, secretMeaning)
  const configs = sameOr(was.task.configs, task.configs, configMeaning)
  const constraints = sameOr(was.placement?.constraints, placement?.constraints, constraintMeaning)
  return {
    ...spec,
    task: { ...task, ...(networks && { networks }), ...(secrets && { secrets }), ...(configs && { configs }) },
    ...(placement && { placement: { ...placement, ...(constraints && { constraints }) } }),
  }
}

/** The old list if both mean the same, else the new one. */
function sameOr<Item>(
  was: readonly Item[] | undefined,
  now: readonly Item[] | undefined,
  meaning: (item: Item) => string,
): readonly Item[] | undefined {
  if (was === undefined || now === undefined) return now
  const before = new Set(was.map(meaning))
  const after = new Set(now.map(meaning))
  return before.size === after.size && [...after].every((each) => before.has(each)) ? was : now
}

function secretMeaning(use: string | SecretUse): string {
  const { secret, target = secret, uid, gid, mode }: SecretUse = typeof use === 'string' ? { secret: use } : use
  return JSON.stringify([secret, target, uid, gid, mode])
}

function configMeaning(use: string | ConfigUse): string {
  const { config, target = config, uid, gid, mode }: ConfigUse = typeof use === 'string' ? { config: use } : use
  return JSON.stringify([config, target.replace(/^\//, ''), uid, gid, mode])
}

export function constraintMeaning(text: string): string {
  const [constraint] = readConstraints([text])
  return typeof constraint === 'object' ? JSON.stringify([constraint.attribute, constraint.equal, constraint.value]) : text
}
