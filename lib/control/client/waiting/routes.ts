/** The last wait of a deploy: until the proxies serve its routes, so that a smoke test can follow at once. */

import { messageOf } from '../../../base/errors.js'
import { listSome } from '../../../base/text/list-some.js'
import type { Call } from '../../../protocol/contract/call.js'
import { signalOf } from '../../../protocol/contract/call-options.js'
import { routesWaitMs } from '../../../protocol/contract/routes.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { ClientCalls } from '../calls.js'
import type { Workflow } from '../workflow.js'
import { closedPortWarnings } from './closed-ports.js'

/** A restart changes only tasks, so it has no routes to wait for. */
type Changed = 'routes' | 'tasks'

/** The time for the leader's response, after its own wait. */
const responseMs = 1_000
const displayedNamesMax = 3

/** Never rejects, because the deploy has succeeded. */
export async function awaitRoutes(flow: Workflow, services: readonly Service[], changed?: Changed): Promise<void> {
  for (const warning of await trafficWarnings(flow.calls, services, flow.call, changed)) flow.warn('network', warning)
}

/** Waits for the routes, and resolves with the reasons why requests may still fail. Never rejects. */
export async function trafficWarnings(
  calls: Pick<ClientCalls, 'call'>,
  services: readonly Service[],
  o: Call,
  changed?: Changed,
): Promise<readonly string[]> {
  const warnings = await Promise.all([unconfirmedRoutes(calls, services, o, changed), closedPortWarnings(calls, services, o)])
  return warnings.flatMap((each) => each ?? [])
}

/**
 * Resolves with a warning if a node's proxy has not confirmed the routes in time, or if the skein peer on a proxy's node is down.
 * Never rejects.
 */
export async function unconfirmedRoutes(
  { call }: Pick<ClientCalls, 'call'>,
  services: readonly Service[],
  o: Call,
  changed: Changed = 'routes',
): Promise<string | undefined> {
  const exposed = services.filter(
    ({ spec, ports }) => spec.routes?.length || ports?.some(({ mode, published }) => mode === 'ingress' && published),
  )
  if (exposed.length === 0) return undefined
  const routed = exposed.filter(({ spec }) => changed === 'routes' && spec.routes?.length)
  const withinMs = Math.min(routesWaitMs, o.deadlineMs ?? routesWaitMs)
  const params = { services: routed.map(({ id }) => id), withinMs }
  const { problems, withoutPeer } = await call('routes.confirm', params, {
    ...signalOf(o),
    deadlineMs: withinMs + responseMs,
  }).catch((error: unknown) => ({
    problems: routed.length === 0 ? '' : messageOf(error),
    withoutPeer: undefined,
  }))
  const warnings = [
    problems &&
      `not every proxy has confirmed the routes of ${namesOf(routed)}, so requests may fail: ${problems}; see skein why URL`,
    withoutPeer &&
      `the peer is down on ${withoutPeer.join(', ')}, so requests there cannot reach the new tasks of ${namesOf(exposed)}; start that peer, or take its address out of DNS`,
  ]
  return warnings.filter(Boolean).join('; ') || undefined
}

function namesOf(services: readonly Service[]): string {
  return listSome(
    services.map(({ name }) => name),
    { max: displayedNamesMax },
  )
}
