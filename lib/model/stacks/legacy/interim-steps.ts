/**
 * Plans the handover of addresses below the capability `servedRoutes`, where only one service may declare an address. Successors
 * first get a temporary spec without the contested addresses, whose holders `awaits` lists. A `switch` step then writes the final
 * spec and takes the addresses. A `yield` step makes a holder give them up.
 */

import type { ServiceSpec } from '../../spec/service.js'
import { claimsConflict, type ServiceClaims } from '../../traffic/handover.js'
import type { ReleaseAction } from '../release-run.js'

/** The part of `ReleasePlanner` that this plan needs. */
interface Planner {
  readonly specs: ReadonlyMap<string, ServiceSpec>
  initialClaims(name: string): ServiceClaims
  wanted(name: string): ServiceClaims
  isStopped(name: string): boolean
  writeSteps(name: string): readonly ReleaseAction[]
  removalSteps(names: readonly string[]): readonly ReleaseAction[]
}

export function withInterimSpecs(
  planner: Planner,
  { early, late, lenders, blockers }: Record<'early' | 'late' | 'lenders' | 'blockers', readonly string[]>,
  writes: readonly ReleaseAction[],
) {
  const running = blockers.filter((name) => !planner.isStopped(name))
  const from = [...running, ...late, ...lenders]
  const first = writes.map((step): ReleaseAction => {
    if (step.type !== 'write') return step
    const inTheWay = (names: readonly string[], part: Partial<ServiceClaims>) =>
      names.filter(
        (other) => other !== step.name && claimsConflict({ ...planner.initialClaims(other), ...part }, planner.wanted(step.name)),
      )
    const [routes, ports] = [inTheWay(from, { published: [], bound: [] }), inTheWay([...late, ...running], { routes: [] })]
    return {
      ...step,
      ...(routes.length + ports.length > 0 && { awaits: { routes, ports } }),
      ...(lenders.includes(step.name) && { lends: true }),
    }
  })
  const interim = first.flatMap((each) => (each.type === 'write' && (each.awaits || each.lends) ? each.name : []))
  const unfinished = [...planner.specs.keys()].filter((name) => interim.includes(name) || late.includes(name))
  // Addresses are given up in a write of their own, so that a rollback of the service does not ask for them back.
  const yielding = (names: readonly string[], keepsRoutes: boolean) =>
    names.map((name): ReleaseAction => ({ type: 'yield', name, keepsRoutes }))
  return {
    applying: [...yielding(early, false), ...yielding(lenders, true), ...first],
    switching: [
      ...interim.flatMap((name): ReleaseAction[] => (from.includes(name) ? [] : [{ type: 'switch', name, from }])),
      ...planner.removalSteps(blockers),
      ...yielding([...late, ...lenders], false),
      ...unfinished.flatMap((name) => planner.writeSteps(name)),
    ],
    removed: blockers,
  }
}
