import { type ControllerDeps, type ControllerLoop, controllerLoop } from '../../control/manager/controllers/controller.js'
import { type EventFacts, truncateEventText } from '../../model/event.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import type { EvaluatedCertificate } from './route-certificates.js'

/** Timers do not follow a wall clock that is set, so no wait is longer than this. */
const checkIntervalMs = 3_600_000
/** Changes within this time share one check, because each check parses every certificate. */
const settleMs = 500
/** Keeps one command small. Further events follow with the next check. */
const eventsMax = 100

/** Records an event when a route's certificate gets a problem, or a worse one. A new leader records lasting problems again. */
export function certificateWatch(deps: ControllerDeps, evaluate: () => readonly EvaluatedCertificate[]): ControllerLoop {
  /** The problems that have their event. */
  let recorded = new Set<string>()
  return controllerLoop(deps, {
    name: 'certificates',
    wakeOn: (change) => change.kind === 'service' && change.type === 'set' && !!change.object.spec.routes?.some(({ tls }) => tls),
    gatherMs: settleMs,
    retryMs: 5_000,
    async round({ submit }) {
      const all = evaluate()
      const failing = all.filter(({ problem }) => problem !== undefined)
      recorded = new Set(failing.map(keyOf).filter((key) => recorded.has(key)))
      const fresh = failing.filter((each) => !recorded.has(keyOf(each))).slice(0, eventsMax)
      if (fresh.length > 0) await submit([{ op: 'events.add', events: fresh.map(eventOf) }])
      for (const each of fresh) recorded.add(keyOf(each))
      // The ACME controller has logged each failed order already.
      for (const { host, state, problem = '' } of fresh) if (state !== 'failing') deps.logger.warn({ host }, problem)
      const waitMs = all.reduce((least, { changesAtMs }) => Math.min(least, changesAtMs - deps.clock.wallMs()), checkIntervalMs)
      return all.length === 0 ? undefined : { againMs: fresh.length === eventsMax ? settleMs : Math.max(settleMs, waitMs) }
    },
  })
}

function keyOf({ host, source, state, notAfter }: EvaluatedCertificate): string {
  return `${host} ${source} ${state} ${notAfter?.getTime()}`
}

function eventOf({ service, namespace, state, problem = '' }: EvaluatedCertificate): EventFacts {
  return {
    kind: 'service',
    action: `certificate-${state}`,
    name: service,
    detail: truncateEventText(problem),
    ...inNamespace(namespace),
  }
}
