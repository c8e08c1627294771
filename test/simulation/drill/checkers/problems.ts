/**
 * Checks skein's list of problems (built-in alerts) during the drill, the fault-injection test. The list must name the cause of
 * an outage, and be empty when the example shop is healthy. A role is a service's part in the shop, such as `app` or `db`.
 */
import { type Alert, type Disturbance, type Outage, roleOf } from './anomalies.js'
import type { Journal } from './journal.js'

/** A problem as `skein status` prints it in JSON. */
export interface ListedProblem {
  readonly id: string
  readonly kind: string
  readonly severity: string
  readonly title: string
  readonly detail: string
  readonly service?: string
  readonly node?: string
  readonly affects?: readonly string[]
  readonly unknown?: string
}

export type Moment = 'after a step' | 'at the end'

/** @param names The names of services and nodes, by id. */
export function alertOf(listed: ListedProblem, names: ReadonlyMap<string, string>): Alert {
  const { id, kind, severity, service, node, affects = [] } = listed
  const roleById = (each: string): string => roleOf(names.get(each) ?? each)
  return {
    id,
    kind,
    severity,
    role: service === undefined ? /^volume\/.*shop_(db|cache)\b/.exec(id)?.[1] : roleById(service),
    host: node && names.get(node),
    affects: affects.map(roleById),
    isUnknown: listed.unknown !== undefined,
    text: `${listed.title}: ${listed.detail} (${id})`,
  }
}

/** Whether the alert is about the quorum, a disturbed host, or the outage of a needed service. */
export function explains(alert: Alert, { needs }: Pick<Outage, 'needs'>, disturbances: readonly Disturbance[]): boolean {
  const { id, kind, severity, role = '', host, affects } = alert
  if (kind === 'quorum' || kind === 'unreachable' || affects.some((each) => needs.includes(each))) return true
  if (/^(node\/|ports\/|host\/\w+\/disks$)/.test(id)) return host !== undefined && disturbances.some((each) => each.host === host)
  // A service that waits for its dependencies is only a warning, and only the title distinguishes it from a failed update.
  const isStarting = kind === 'rollout' && /^\S+ waits to start:/.test(alert.text)
  return needs.includes(role) && (severity === 'critical' || kind === 'route' || isStarting)
}

/** The services whose replicas a failover has left on one host. skein does not move them back unless the operator asks. */
export function servicesToRebalance(alerts: readonly Alert[]): readonly string[] {
  return alerts.flatMap(({ id, text }) => (id.startsWith('spread/') ? (/replicas of (\S+)/.exec(text)?.[1] ?? []) : []))
}

/** Describes the first alert that none of the drill's exception rules tolerates. Call it when the shop is healthy. */
export function findFalseAlarm(alerts: readonly Alert[], when: Moment, journal: Journal): string | undefined {
  // Some alerts are tolerated after a step, but not at the end of the whole run (a "year").
  const isYearOver = when === 'at the end'
  // The last argument makes an alert count once per disturbance, however often it is polled.
  const alarm = alerts.find((each) => !journal.excuse('alert', { ...each, isYearOver }, `${each.id} ${journal.history.length}`))
  return alarm && `all is well, but the list of problems says: ${alarm.text}`
}
