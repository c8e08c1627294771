/** `skein stack deploy` and `skein deploy`: compare a stack with its files, and carry out the difference. */
import type { Service } from '../../api/types.js'
import type { ServiceSpec } from '../../model/service.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import type { Session } from '../session.js'
import { addressesOf, addressLines } from './addresses.js'
import { confirm } from './stack-confirm.js'
import { type FileFlags, readStackFiles } from './stack-files.js'
import { withImagesBuilt } from './stack-images.js'
import { sayUnreachableNames } from './stack-names.js'
import { removeOutdated } from './stack-payloads.js'
import { refuseChangedStack } from './stack-plan.js'
import { type PreparedDeploy, type PrepareFlags, prepareDeploy } from './stack-prepare.js'
import { waitForAll } from './stack-wait.js'

export interface DeployFlags extends FileFlags, PrepareFlags {
  readonly detach?: boolean
  /** Shows the changes first, and asks unless `yes` is set. */
  readonly isConfirming?: boolean
  readonly yes?: boolean
  /** The version that `stack plan` has printed. */
  readonly ifVersion?: number
}

/** The fields of the JSON answer, each with the line that is printed for a name in it. */
const steps = {
  networksCreated: '+ network % created',
  secretsCreated: '+ secret % created',
  secretsUpdated: '~ secret % updated',
  configsCreated: '+ config % created',
  configsUpdated: '~ config % updated',
  created: '+ % created',
  updated: '~ % updated',
  unchanged: '= % unchanged',
  removed: '- % removed',
  secretsRemoved: '- secret % removed',
  configsRemoved: '- config % removed',
}
const kinds = ['secret', 'config'] as const

type Done = Record<keyof typeof steps, string[]>

export async function deploy(session: Session, name: string | undefined, flags: DeployFlags): Promise<ExitCode> {
  const given = await readStackFiles(session, name, flags)
  let prepared = await prepareDeploy(session, given, flags)
  await sayLocalPaths(session, given.services)
  refuseChangedStack(prepared, flags.ifVersion)
  if (flags.isConfirming && !(await confirm(session, prepared, flags))) {
    session.output.say('nothing was changed')
    return exitCodes.failed
  }
  const { builds } = prepared.stack
  // Builds can take minutes, so the cluster is read again afterwards.
  if (builds.length > 0) prepared = await prepareDeploy(session, await withImagesBuilt(session, { ...given, builds }), flags)
  refuseChangedStack(prepared, flags.ifVersion)
  const done = Object.fromEntries(Object.keys(steps).map((step) => [step, [] as string[]])) as Done
  const services = await carryOut(session, prepared, done)
  const lines: string[] = []
  try {
    if (!flags.detach) lines.push(...(await waitForAll(session, { services, removed: prepared.services.remove })))
  } finally {
    // This note may explain a failure, and must not replace its error.
    await sayUnreachableNames(session, services).catch(() => undefined)
  }
  for (const kind of kinds) done[`${kind}sRemoved`].push(...(await removeOutdated(session, kind, prepared[`${kind}s`], services)))
  for (const service of services) lines.push(...addressLines(service.name, await addressesOf(session, service)))
  const { name: stack, notHonoured, warnings } = prepared.stack
  session.output.value({ stack, ...done, notHonoured, warnings, converged: !flags.detach }, [...doneLines(done), ...lines], stack)
  return exitCodes.done
}

/** A file for one machine mounts `./data`. On another node, its task would silently get an empty directory. */
async function sayLocalPaths(session: Session, specs: readonly ServiceSpec[]): Promise<void> {
  const lines = specs.flatMap(({ name, task: { mounts = [] }, placement }) => {
    const paths = mounts.flatMap((mount) => (mount.type === 'bind' && mount.createSource ? [mount.source] : []))
    if (paths.length === 0 || placement?.constraints?.length) return []
    return `${name} mounts ${paths.join(', ')} of whichever node runs it; use a named volume, a config or a placement constraint`
  })
  if (lines.length === 0) return
  const { items } = await (await session.cluster()).nodes.list(session.call)
  if (items.length > 1) session.output.say(lines)
}

/** Returns all services of the files, changed or not. */
async function carryOut(session: Session, prepared: PreparedDeploy, done: Done): Promise<readonly Service[]> {
  try {
    await writeDefinitions(session, prepared, done)
    return await writeServices(session, prepared, done)
  } catch (error) {
    const sofar = doneLines({ ...done, unchanged: [] }).join(', ') || 'nothing'
    session.output.say(`the deploy stopped half way; confirmed so far: ${sofar}; the same command goes on from here`)
    throw error
  }
}

async function writeDefinitions(session: Session, prepared: PreparedDeploy, done: Done): Promise<void> {
  const cluster = await session.cluster()
  for (const network of prepared.networks) {
    await cluster.networks.create(network, session.call)
    done.networksCreated.push(network.name)
  }
  for (const kind of kinds) {
    for (const payload of prepared[`${kind}s`].create) {
      await cluster[`${kind}s`].create(payload, session.call)
      done[`${kind}sCreated`].push(payload.name)
    }
    for (const { current, labels } of prepared[`${kind}s`].relabel) {
      await cluster[`${kind}s`].update(current.id, { labels }, session.call)
      done[`${kind}sUpdated`].push(current.name)
    }
  }
}

async function writeServices(
  session: Session,
  { stack, services: plan }: PreparedDeploy,
  done: Done,
): Promise<readonly Service[]> {
  const { services } = await session.cluster()
  const remove = async ({ id, name }: Service): Promise<void> => {
    await services.remove(id, session.call)
    done.removed.push(name)
  }
  // A service that was renamed in the file needs the ports of its old self.
  const wanted = new Set(
    stack.services.flatMap(({ ports = [] }) => ports.flatMap((port) => (typeof port === 'object' && port.published) || [])),
  )
  const isInTheWay = ({ ports = [] }: Service): boolean => ports.some(({ published = 0 }) => wanted.has(published))
  for (const service of plan.remove.filter(isInTheWay)) await remove(service)
  const changes = new Map(
    [...plan.create.map((spec) => ({ spec, current: undefined })), ...plan.update].map((each) => [each.spec.name, each]),
  )
  const retries = new Map(plan.unchanged.filter(needsRetry).map((service) => [service.name, service]))
  const changed: Service[] = []
  // Dependencies come first. Otherwise a service would meet the old version of its dependency, or that version's failure.
  for (const { name } of serversFirst(stack.services, plan)) {
    const retry = retries.get(name)
    if (retry !== undefined) await services.replace(retry.id, retry.spec, retry.version, session.call)
    const { spec, current } = changes.get(name) ?? {}
    if (spec === undefined) continue
    changed.push(
      await (current ? services.replace(current.id, spec, current.version, session.call) : services.create(spec, session.call)),
    )
    done[current ? 'updated' : 'created'].push(name)
  }
  done.unchanged.push(...plan.unchanged.map(({ name }) => name))
  for (const service of plan.remove.filter((each) => !isInTheWay(each))) await remove(service)
  return [...changed, ...plan.unchanged]
}

/** A deploy also retries unchanged services that have failed. Writing the same spec again triggers that. */
function needsRetry({ running, desired, rollout }: Service): boolean {
  return running < desired || rollout?.phase === 'paused' || rollout?.phase === 'rolled-back'
}

/** A process gets SKEIN_SVC_ variables only for services that exist. A new service waits for new dependencies by itself. */
function serversFirst(specs: readonly ServiceSpec[], { create, update }: PreparedDeploy['services']): readonly ServiceSpec[] {
  if (specs.every(({ task }) => task.image !== undefined)) return specs
  const updated = new Set(update.map(({ spec }) => spec.name))
  const first = create.filter(
    ({ ports, dependsOn }) =>
      ports?.length && !dependsOn?.some((each) => updated.has(typeof each === 'string' ? each : each.service)),
  )
  return [...first, ...specs.filter(({ name }) => !first.some((each) => each.name === name))]
}

function doneLines(done: Done): readonly string[] {
  return Object.entries(steps).flatMap(([step, line]) => done[step as keyof Done].map((name) => line.replace('%', name)))
}
