/**
 * Namespace checks for a deploy, run from the client. A namespace is one team's isolated part of the cluster. Before anything is
 * written, the deploy asks the cluster whether the isolation rules and quotas allow the whole change, and maps each violation (a
 * `ClosedSetting`) to its line in the stack files.
 *
 * It also turns writable project directories into volumes, since a namespace has no directories on the nodes.
 */

import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { basename, dirname, relative } from '../../../base/paths.js'
import type { Workflow } from '../../../control/client/workflow.js'
import type { Mount } from '../../../model/data/mount.js'
import type { PayloadKind } from '../../../model/data/payload.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { dataVolumeOf } from '../../../model/stacks/folder-copies.js'
import type { Stack, StackConfig } from '../../../model/stacks/loaded-stack.js'
import { groupsOfSpec, rejectViolations } from '../../../model/tenants/isolation.js'
import { defaultNamespace, type InNamespace } from '../../../model/tenants/namespace.js'
import type { ClosedSetting } from '../../../protocol/contract/namespaces.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import { type DeployPlan, namespaceLabel } from '../compose/deploy-plan.js'
import { invalidStackError, originOf } from '../compose/load-from.js'
import type { SettingRef } from '../compose/locations.js'
import { isInside, writablePaths } from './path-uploads.js'
import type { PayloadPlan } from './payloads.js'

interface Writes extends Pick<Stack, 'networks'> {
  readonly stack: Stack
  readonly services: DeployPlan<Service>
  readonly secrets: PayloadPlan
  readonly configs: PayloadPlan
}

/**
 * Returns undefined for the `default` namespace. An access key implies its namespace, so the client learns it from the objects
 * that the cluster returns.
 */
export async function namespaceOfDeploy(flow: Workflow, current: readonly InNamespace[]): Promise<string | undefined> {
  return (current[0] ?? (await flow.cluster.networks.list({}, flow.call)).items[0])?.namespace
}

/** The specs that a deploy writes, and the names that it prunes. */
export function serviceChangesOf({ stack, services: plan }: Pick<Writes, 'stack' | 'services'>) {
  const changed = new Map([...plan.create, ...plan.update.map(({ spec }) => spec)].map((spec) => [spec.name, spec]))
  return { services: stack.services.flatMap(({ name }) => changed.get(name) ?? []), removed: plan.remove.map(({ name }) => name) }
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_STACK, or ERR_SKEIN_NOT_ALLOWED for a stack without files; ERR_SKEIN_OVER_QUOTA */
export async function admitDeploy(flow: Workflow, namespace: string | undefined, writes: Writes): Promise<void> {
  const problems = await (namespace === undefined ? problemsInDefault(flow, writes) : problemsInNamespace(flow, writes))
  const [first] = problems
  if (first === undefined) return
  const origin = originOf(writes.stack)
  if (origin === undefined) rejectViolations(namespace ?? defaultNamespace, `${first.kind} ${first.name}`, problems)
  else
    throw invalidStackError(
      origin.files,
      problems
        .map((problem) => ({ ...origin.locationOf(problem), why: adviceOn(problem, writes, origin) }))
        .sort((a, b) => a.line - b.line),
    )
}

/**
 * In a file without containers, `build` with `command` runs as a host process, which needs a permission. The advice points to a
 * container, which needs none.
 */
function adviceOn(
  { kind, name, path, why }: ClosedSetting,
  { stack }: Writes,
  origin: NonNullable<ReturnType<typeof originOf>>,
): string {
  const isBuilt =
    kind === 'service' && path === 'task.driver' && origin.locationOf({ kind: 'build', name, path: '' }).path.endsWith('.build')
  return isBuilt && stack.services.some((spec) => spec.name === name && groupsOfSpec(spec).includes('process'))
    ? '`build` with `command` and no `image` is read as a process; add `x-skein-driver: docker` or an `image` to build and run a container'
    : why
}

/** The only restriction on `default` is that it may not use the host names and ports of other namespaces. */
async function problemsInDefault(flow: Workflow, writes: Writes): Promise<readonly ClosedSetting[]> {
  const services = serviceChangesOf(writes).services.filter(({ ports, routes }) => ports?.length || routes?.length)
  if (services.length === 0) return []
  // A worker's key may not call the method. Each write is checked in any case.
  return await flow.cluster.namespaces.check({ services }, flow.call).catch(() => [])
}

async function problemsInNamespace(flow: Workflow, writes: Writes): Promise<readonly ClosedSetting[]> {
  const { stack } = writes
  const sized = ({ name, data, labels }: StackConfig) => ({
    name,
    sizeBytes: data.length + Buffer.byteLength(Object.entries(labels).flat().join('')),
  })
  const change = {
    ...serviceChangesOf(writes),
    networks: writes.networks,
    builds: stack.builds.map(({ service, labels, network }) => ({ image: service, labels, network })),
    secrets: writes.secrets.create.map(sized),
    configs: writes.configs.create.map(sized),
  }
  const origin = originOf(stack)
  return await flow.cluster.namespaces.check(change, flow.call).catch((error: unknown) => {
    if (!isSkeinError(error, 'ERR_SKEIN_OVER_QUOTA')) throw error
    const [kind, name = ''] = error.detail.subject.split(' ')
    const location = origin?.locationOf({ kind: kind as SettingRef['kind'], name, path: '' })
    const where = location === undefined ? '' : `${basename(location.file)}:${location.line}  `
    const hint = kind === 'secret' || kind === 'config' ? oldValuesHint(kind, writes[`${kind}s`]) : ''
    throw new SkeinError(error.code, `${where}${error.message}${hint}; nothing was changed`, error.detail)
  })
}

/**
 * A hint for a quota error: older values of secrets and configs count too. Only the user can delete those of the last good
 * release, and those that the files have dropped.
 */
function oldValuesHint(kind: PayloadKind, { unused, outdated }: PayloadPlan): string {
  const [oldest] = unused
  if (oldest === undefined) return outdated.length === 0 ? '' : `; a new value counts in addition to the ${kind} that it replaces`
  const names = `${unused.slice(0, 5).join(', ')}${unused.length > 5 ? ' and others' : ''}`
  return `; earlier values, and those that the files have dropped, count too (${names}): skein ${kind} rm ${oldest} frees space, but deletes that value and the rollbacks that need it`
}

/**
 * A namespace has no directories on the nodes, so a writable directory inside the project, such as `./data`, becomes a volume,
 * even for the services that only read it. This ignores the `host-paths` permission, so granting that later moves no data.
 * @param isHostFolder True for a folder that Compose mode mounts, or has left data in.
 */
export function withDataInVolumes(
  flow: Workflow,
  stack: Stack,
  spec: ServiceSpec,
  current: readonly Service[],
  isHostFolder: (path: string) => boolean,
): ServiceSpec {
  const was = current.find(({ name }) => name === spec.name)?.spec
  const dir = originOf(stack)?.dir ?? dirname(stack.file)
  const written = writablePaths(stack.services)
  const moved = (mount: Mount): Mount => {
    if (mount.type !== 'bind' || !mount.createSource || !written.includes(mount.source)) return mount
    const path = relative(dir, mount.source)
    if (!/^(?!\.\.(?:\/|$))[-\w./]+$/.test(path)) return mount
    const source = dataVolumeOf(stack.name, path)
    const isNew = !was?.task.mounts?.some((other) => other.type === 'volume' && other.source === source)
    if (isNew && isHostFolder(mount.source)) return mount
    if (isNew) flow.note('volume', `${spec.name}: in a namespace, ./${path} is kept in the volume ${source}`)
    const outer = written.find((other) => other !== mount.source && isInside(mount.source, other))
    if (outer !== undefined) {
      const hint = 'to share the data, mount the same path in each service'
      flow.warn(
        'volume',
        `${spec.name}: ./${path} is a volume of its own, which ./${relative(dir, outer)} does not show; ${hint}`,
      )
    }
    const labels = { [namespaceLabel]: stack.name }
    const { target, readOnly, shared } = mount
    return { type: 'volume', source, target, labels, ...(readOnly && { readOnly }), ...(shared && { shared }) }
  }
  const { mounts } = spec.task
  return mounts === undefined ? spec : { ...spec, task: { ...spec.task, mounts: mounts.map(moved) } }
}
