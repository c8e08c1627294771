/**
 * Enforces namespace isolation for service specs, networks and builds. Risky settings belong to groups, such as `privileged` or
 * `host-paths`, which are closed until the cluster's admin allows them for a namespace. Host names and ports must be granted too.
 */

import { SkeinError } from '../../base/errors.js'
import { listSome } from '../../base/text/list-some.js'
import { driverOf } from '../nodes/driver-abilities.js'
import { preDeployLabels } from '../spec/one-off.js'
import type { ResolvedServiceSpec, ServiceSpec } from '../spec/service.js'
import { specFields } from '../spec/spec-fields.js'
import type { EngineNetwork } from '../traffic/network.js'
import { claimsOfTask } from '../traffic/port.js'
import { isOutsideCluster } from '../traffic/route-options.js'
import { parsePorts } from '../traffic/short-ports.js'
import { coversHost, coversPort, portRanges } from './grants.js'
import type { Namespace } from './namespace.js'
import {
  isAllowed,
  type RestrictedSetting,
  restrictedSettingsIn,
  type SettingGroup,
  type TenantRow,
  type TenantRows,
} from './tenant.js'
import { tenantRules } from './tenant-rules.js'

/** One setting that a namespace may not use. */
export interface PolicyViolation {
  /** The setting's key path, such as `task.container.privileged`. */
  readonly path: string
  /** What is wrong, and who can change it. */
  readonly why: string
}

type Tenant = Pick<Namespace, 'name' | 'allow' | 'hosts' | 'ports' | 'priorityMax'>

/**
 * `tenant: true` permits a field; a group name means that the group must be allowed. Managers use these rules when applying the
 * log, so changing one needs a new feature level.
 */
const networkRows = {
  internal: { tenant: true },
  // A chosen subnet could take over the routes to other networks, or to the node's neighbours.
  subnet: { tenant: 'foreign-networks' },
  driverOptions: { tenant: tenantRules.networkOptions },
  existing: { tenant: 'foreign-networks' },
} as const satisfies Record<keyof EngineNetwork, TenantRow>

const buildRows: TenantRows = {
  image: { tenant: true },
  dockerfile: { tenant: true },
  args: { tenant: true },
  labels: { tenant: tenantRules.engineLabels },
  target: { tenant: true },
  network: { tenant: tenantRules.buildNetwork },
  platform: { tenant: true },
  noCache: { tenant: true },
  pull: { tenant: true },
}

/** An error is stored with its command's outcome, so it must stay small. */
const violationsMax = 20

/**
 * The spec's restricted settings. The default driver is filled in first, because a task without an image implicitly uses the
 * `process` driver.
 */
function restrictedSettingsOfSpec(spec: ServiceSpec): readonly RestrictedSetting[] {
  return [...restrictedSettingsIn({ ...spec, task: { ...spec.task, driver: driverOf(spec.task) } }, specFields)]
}

/** The groups that must be open for this spec. */
export function groupsOfSpec(spec: ServiceSpec): readonly SettingGroup[] {
  return [...new Set(restrictedSettingsOfSpec(spec).map(({ group }) => group))].sort()
}

export function groupsOfNetwork(engine: EngineNetwork | undefined): readonly SettingGroup[] {
  return Array.from(restrictedSettingsIn(engine, networkRows), ({ group }) => group)
}

export function specViolations(tenant: Tenant, spec: ServiceSpec, resolved: ResolvedServiceSpec): readonly PolicyViolation[] {
  const hint = (path: string) => (path === 'task.driver' && spec.task.driver === undefined ? 'a task without an image ' : '')
  const settings = closedSettingViolations(tenant, restrictedSettingsOfSpec(spec)).map(({ path, why }) => ({
    path,
    why: hint(path) + why,
  }))
  return [...settings, ...grantViolations(tenant, resolved, portIndexes(spec))]
}

/** For each resolved port, its position in the spec. A short form may stand for several ports. */
export function portIndexes({ ports = [] }: ServiceSpec): readonly number[] {
  return ports.flatMap((port, at) => (typeof port === 'object' ? at : parsePorts(port, '').map(() => at)))
}

/** Violations in a caller's spec only. The leader's own writes may carry these labels, and a priority that was once allowed. */
export function callerViolations(
  { name, priorityMax = 0 }: Tenant,
  spec: ServiceSpec,
  was?: ServiceSpec,
): readonly PolicyViolation[] {
  const { labels = {}, priority } = spec
  const reserved = Object.values(preDeployLabels).filter((label) => Object.hasOwn(labels, label))
  const violations = reserved.map((label) => ({ path: `labels.${label}`, why: 'only the leader sets this label; remove it' }))
  if (priority === undefined || priority <= priorityMax || priority === was?.priority) return violations
  const why = `${priority} is above ${priorityMax}, the ceiling of namespace ${name}; ${grantHint(name, `--priority-max ${priority}`)}`
  return [...violations, { path: 'priority', why }]
}

export function networkViolations(tenant: Tenant, engine: EngineNetwork | undefined): readonly PolicyViolation[] {
  return closedSettingViolations(tenant, restrictedSettingsIn(engine, networkRows, 'engine'))
}

export function buildViolations(tenant: Tenant, settings: object): readonly PolicyViolation[] {
  return closedSettingViolations(tenant, restrictedSettingsIn(settings, buildRows))
}

export function closedSettingViolations(
  { name, allow }: Tenant,
  guarded: Iterable<RestrictedSetting>,
): readonly PolicyViolation[] {
  return [...guarded]
    .filter(({ group }) => !isAllowed(group, allow))
    .map(({ path, group }) => ({
      path,
      why: `needs ${group}, which is closed in namespace ${name}; ${grantHint(name, `--allow-add ${group}`)}`,
    }))
}

/**
 * The hosts and ports of a spec that were not given to its namespace.
 * @param indexes For each resolved port, its position in the user's list.
 */
export function grantViolations(
  tenant: Tenant,
  spec: ResolvedServiceSpec,
  indexes?: readonly number[],
): readonly PolicyViolation[] {
  const { name, hosts = [], ports = [] } = tenant
  const violations = new Map<string, string>()
  const foreign = (what: string, own: readonly string[], flag: string): string =>
    `${what} is not given to namespace ${name}, which has ${listed(own)}; ${grantHint(name, flag)}`
  for (const [index, { host }] of (spec.routes ?? []).entries()) {
    if (coversHost(hosts, host)) continue
    const anyHost = `a route of a namespace must name its host; namespace ${name} has ${listed(hosts)}, and the cluster's admin gives out more`
    violations.set(`routes[${index}]`, host === '*' ? anyHost : foreign(`host ${host}`, hosts, `--host-add ${host}`))
  }
  for (const [index, { forwardAuth }] of (spec.routes ?? []).entries()) {
    if (forwardAuth === undefined || !isOutsideCluster(new URL(forwardAuth.url))) continue
    const message = `namespace ${name} may ask only its own services; write http://SERVICE:PORT/PATH`
    violations.set(`routes[${index}].forwardAuth.url`, message)
  }
  const ranges = portRanges(ports)
  for (const [index, port] of (spec.ports ?? []).entries()) {
    // The published port, and the ports that the task itself binds on its node. 0 stands for none, or for any free port.
    const taken = [port.published ?? 0, ...claimsOfTask({ ...spec.task, ports: [port] }).map((claim) => claim.port)]
    const outside = taken.find((each) => each !== 0 && !coversPort(ranges, each))
    const path = indexes?.[index] === undefined ? 'ports' : `ports[${indexes[index]}]`
    if (violations.has(path)) continue
    if (outside !== undefined) violations.set(path, foreign(`port ${outside}`, ports, `--port-add ${outside}`))
    else if (port.published === 0 && ports.length === 0) violations.set(path, foreign('a free port', ports, '--port-add RANGE'))
  }
  return Array.from(violations, ([path, why]) => ({ path, why }))
}

/** @param subject Such as `service web`. @throws {SkeinError} ERR_SKEIN_NOT_ALLOWED unless there are no violations */
export function rejectViolations(namespace: string, subject: string, violations: readonly PolicyViolation[]): void {
  const problems = violations.slice(0, violationsMax)
  const [first] = problems
  if (first === undefined) return
  const others =
    problems.length === 1
      ? ''
      : ` (also refused: ${problems
          .slice(1)
          .map(({ path }) => path)
          .join(', ')})`
  const message = `${subject}: ${first.path}: ${first.why}${others}`
  throw new SkeinError('ERR_SKEIN_NOT_ALLOWED', message, { namespace, path: first.path, problems })
}

function grantHint(namespace: string, flag: string): string {
  return `the cluster's admin can run skein namespace update ${namespace} ${flag}`
}

function listed(items: readonly string[]): string {
  return items.length === 0 ? 'none' : listSome(items)
}
