/**
 * The plans that the dashboard shows before a rollback or a drain. Each has a version, which the confirmed action must carry.
 * Plans never include the values of environment variables or secrets.
 */

import { createHash } from 'node:crypto'
import { SkeinError } from '../../../base/errors.js'
import { qualifiedName } from '../../../model/tenants/namespace.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import { changeText, drainLines, specChanges } from './detail-rows.js'
import type { Plan, PlanLine, StatusTone } from './protocol.js'

interface Cancellable {
  readonly signal?: AbortSignal
}

export const stalePlanText =
  'Nothing was changed, because the plan has changed since it was shown. Check the new plan, and confirm again.'

export async function planStackRollback(
  { stacks }: Pick<Cluster, 'stacks'>,
  name: string,
  to: number,
  o: Cancellable,
): Promise<Plan> {
  const { version, warnings, create, update, remove } = await stacks.planRollback(name, { ...o, to, onWarning: () => undefined })
  const updates = update.map(({ current, spec }) => `${spec.name} is updated: ${specChanges(current.spec, spec).join(', ')}`)
  const lines = [
    ...linesOf(
      'warn',
      warnings.map(({ why }) => why),
    ),
    ...linesOf(
      'bad',
      remove.map(({ name }) => `${name} is removed`),
    ),
    ...linesOf('busy', [...updates, ...create.map(({ name }) => `${name} is created`)]),
  ]
  return { version, lines }
}

/** @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
export async function planServiceRollback({ services }: Cluster, ref: string, to: number, o: Cancellable): Promise<Plan> {
  const versions = await services.versions(ref, { ...o, changes: true })
  const target = versions.find(({ specVersion }) => specVersion === to)
  if (target === undefined)
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `Version ${to} is no longer kept.`, { kind: 'service', ref })
  const { warningsOnRollback = [], changesOnRollback = [] } = target
  const lines = [...linesOf('warn', warningsOnRollback), ...linesOf('busy', changesOnRollback.map(changeText))]
  // The lines hide some values, so they can stay the same after an update.
  return { version: digestOf([versions.find(({ isCurrent }) => isCurrent)?.specVersion, lines]), lines }
}

export async function planDrain({ nodes }: Cluster, ref: string, o: Cancellable): Promise<Plan> {
  const plans = await nodes.planDrain(ref, o)
  const lines = drainLines(plans.map((plan) => ({ ...plan, name: qualifiedName(plan, plan.name) })))
  return { version: digestOf(lines), lines }
}

/** @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT */
export function rejectStale({ version }: Plan, expected: number): void {
  if (version === expected) return
  throw new SkeinError('ERR_SKEIN_VERSION_CONFLICT', stalePlanText, { expected, current: { version } })
}

function linesOf(tone: StatusTone, texts: readonly string[]): readonly PlanLine[] {
  return texts.map((text) => ({ tone, text }))
}

function digestOf(shown: unknown): number {
  return createHash('sha256').update(JSON.stringify(shown)).digest().readUInt32BE()
}
