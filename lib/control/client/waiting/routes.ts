/** The last wait of a deploy: until the proxies serve its routes, so that a smoke test can follow at once. */

import { isSkeinError, messageOf } from '../../../base/errors.js'
import type { Call } from '../../../protocol/contract/call.js'
import { signalOf } from '../../../protocol/contract/call-options.js'
import { routesWaitMs } from '../../../protocol/contract/routes.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Calls } from '../calls.js'
import type { Workflow } from '../workflow.js'

/** The time for the leader's response, after its own wait. */
const responseMs = 1_000
const namesShownMax = 3

/** Never rejects, because the deploy has succeeded. */
export async function awaitRoutes(flow: Workflow, services: readonly Service[]): Promise<void> {
  const warning = await unconfirmedRoutes(flow.calls, services, flow.call)
  if (warning !== undefined) flow.warn('network', warning)
}

/** Resolves with a warning unless the proxies have confirmed the routes in time. Never rejects. */
export async function unconfirmedRoutes(
  { call }: Pick<Calls, 'call'>,
  services: readonly Service[],
  o: Call,
): Promise<string | undefined> {
  const routed = services.filter(({ spec }) => spec.routes?.length)
  if (routed.length === 0) return undefined
  const withinMs = Math.min(routesWaitMs, o.deadlineMs ?? routesWaitMs)
  const params = { services: routed.map(({ id }) => id), withinMs }
  const problems = await call('routes.confirm', params, { ...signalOf(o), deadlineMs: withinMs + responseMs }).then(
    (answer) => answer.problems,
    (error: unknown) => (isTooOld(error) ? '' : messageOf(error)),
  )
  if (problems === '') return undefined
  const more = routed.length - namesShownMax
  const names =
    routed
      .slice(0, namesShownMax)
      .map(({ name }) => name)
      .join(', ') + (more > 0 ? ` and ${more} more` : '')
  return `not every proxy has confirmed the routes of ${names}, so requests may fail: ${problems}; see skein why URL`
}

function isTooOld(error: unknown): boolean {
  if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION')) return error.detail.reason === 'upgrade-required'
  return isSkeinError(error, 'ERR_SKEIN_UNKNOWN_METHOD')
}
