/** `skein service rebalance`: moves tasks so that each service is spread evenly across the nodes. */

import { describeServiceReason } from '../../../../model/reasons/service.js'
import { isAlreadyRebalancing, type RebalancePlan, tasksText } from '../../../../model/tasks/rebalance.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { printable } from '../../print/print.js'
import type { CliSession } from '../../session.js'

interface RebalanceFlags {
  readonly plan?: true
  readonly detach?: true
}

/** Without names, rebalances every service, and skips those whose tasks cannot be moved now. */
export async function rebalanceServices(session: CliSession, refs: readonly string[], flags: RebalanceFlags): Promise<ExitCode> {
  const { services } = await session.cluster()
  const names = refs.length > 0 ? refs : (await services.list({}, session.call)).items.map(({ name }) => name)
  // Look up all services before changing any, so that a typo changes nothing.
  if (refs.length > 1) for (const ref of refs) await services.get(ref, session.call)
  const plans: RebalancePlan[] = []
  // One service after the other, so that each is planned with the capacity that the earlier ones have left.
  for (const ref of names) {
    const planned = await services.planRebalance(ref, session.call)
    if (flags.plan || (refs.length === 0 && planned.count === 0 && !isAlreadyRebalancing(planned))) {
      plans.push(planned)
      continue
    }
    if (planned.count > 0 && !flags.detach) session.output.print(`${planned.name}: moving ${tasksText(planned.count)}`)
    const { signal, remainingMs } = session
    const wait = { wait: true, signal, ...(remainingMs !== undefined && { deadlineMs: remainingMs }) }
    plans.push(await services.rebalance(ref, flags.detach ? session.call : wait))
  }
  const lines = plans.flatMap((plan) => linesOf(plan, flags)).map(printable)
  const value = refs.length === 1 ? (plans[0] as RebalancePlan) : { items: plans }
  session.output.value(
    value,
    lines,
    plans.flatMap(({ name, count }) => (count > 0 ? name : [])),
  )
  return exitCodes.done
}

function linesOf(planned: RebalancePlan, { plan, detach }: RebalanceFlags): readonly string[] {
  const { name, count, moves, order, why } = planned
  if (isAlreadyRebalancing(planned))
    return [
      `${name}: ${plan || detach ? describeServiceReason({ code: 'already-rebalancing' }) : 'the rebalance that was in progress has finished'}`,
    ]
  if (count === 0) return [`${name}: nothing moves: ${why ?? 'it is as even as the nodes allow'}`]
  return [
    `${name}: ${tasksText(count)} ${plan ? 'would move' : detach ? 'to move' : 'moved'} (${order})`,
    ...moves.map(({ task, from, to }) => `  ${task} from ${from} to ${to}`),
    ...(count > moves.length ? [`  and ${count - moves.length} more`] : []),
  ]
}
