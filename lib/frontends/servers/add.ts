/**
 * `skein server add`, which runs on the user's machine. It inspects the servers over SSH, plans the changes and has them
 * confirmed. Then it installs skein, and bootstraps a cluster (the start mode `found`) or joins an existing one. A context is a
 * cluster's credential with the SSH targets of its servers.
 */

import { hostname } from 'node:os'
import { isSkeinError, messageOf } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { systemRandom } from '../../base/system.js'
import { runWithOptions } from '../../model/call-warnings.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { Client } from '../../protocol/contract/cluster.js'
import { configureServer, type InstallOptions, installSoftware, prepareInstall } from './carry-out.js'
import { isConfirmed } from './confirm.js'
import { isMember, type ServerPlanInput } from './draft.js'
import { addRules, checkPublicPorts, deleteRules, otherFirewalls, unreachableAddresses } from './firewall.js'
import {
  changeRole,
  claimServers,
  connectTo,
  openServers,
  reportProgress,
  retryUntil,
  type ServerChange,
  type ServerContext,
  type ServerPlan,
  throwIfAny,
  withManagers,
} from './fleet.js'
import { type InspectedServer, inspectServer } from './inspect.js'
import { rejectOldManagers, tooOldError, whyTooOld } from './old-cluster.js'
import { checkOptionNames } from './options/names.js'
import { isManager, planServers, type ServerWork } from './plan.js'
import { withTargets } from './records.js'
import { type BootstrapBackup, openBootstrapBackup, type RestoreServersOptions } from './restore.js'
import { hasRoutedNetwork } from './routing.js'
import { serverError } from './ssh.js'
import type { HasQuorum } from './survivors.js'
import type { SkeinBuild } from './tarball.js'

/** The options of `addServers`. */
export interface AddOptions extends InstallOptions {
  /** The servers, as `user@host` or an alias of ssh's config. The user is root, or may use sudo without a password. */
  readonly targets: readonly string[]
  /**
   * The cluster to join. Without it, the cluster that the targets already belong to is adopted, or else the first target
   * bootstraps one.
   */
  readonly context?: ServerContext | undefined
  /** For each target, the address that other servers use to reach it, with or without a port. */
  readonly advertise?: Readonly<Record<string, string>> | undefined
  /** Whether to add rules to an active ufw. Default true. */
  readonly firewall?: boolean | undefined
  /** Bootstraps the cluster from an off-site backup, and restores its volumes. `context` is ignored then. */
  readonly restore?: RestoreServersOptions | undefined
}

/** One server: its SSH shell, the facts found on it (`info`), and its planned changes (`work`). */
type Job = InspectedServer & { readonly work: ServerWork }
type Prepared = Awaited<ReturnType<typeof prepareInstall>>

/**
 * Installs skein on the targets, and makes them nodes of one cluster. A second call changes nothing, or goes on after an
 * interruption. Store the returned context: it holds an admin's key.
 * @example
 * import { addServers, connectThroughSsh } from 'skein/servers'
 *
 * const { context } = await addServers({ targets: ['admin@h1', 'admin@h2', 'admin@h3'], onProgress: console.log })
 * if (context !== undefined) await (await connectThroughSsh(context)).stop()
 * @throws ERR_SKEIN_SERVER, ERR_SKEIN_UNREACHABLE, ERR_SKEIN_INVALID_OPTION
 */
export async function addServers(given: AddOptions): Promise<ServerChange & { readonly context: ServerContext | undefined }> {
  checkOptionNames('addServers', given)
  return await runWithOptions(given, 'server', addToCluster)
}

async function addToCluster(given: AddOptions): Promise<ServerChange & { readonly context: ServerContext | undefined }> {
  // A restore ignores the lost cluster's context, which no longer works even if the servers have kept their addresses.
  const o = given.restore === undefined ? given : { ...given, context: undefined }
  const { targets, advertise = {} } = o
  if (targets.length === 0 && !o.context?.targets.length)
    throw invalidOption('targets', 'targets: expected at least one server', targets)
  const stray = Object.keys(advertise).find((target) => !targets.includes(target))
  if (stray !== undefined) throw invalidOption('advertise', `advertise: ${stray} is not among the targets`, stray)
  const prepared = await prepareInstall(
    o,
    Object.fromEntries(Object.entries(advertise).map(([target, address]) => [target, { address }])),
  )
  await using opened = await openServers([...targets, ...(o.context?.targets ?? [])], o)
  throwIfAny(targets.flatMap((target) => opened.failures.get(target) ?? []))
  const inspected = opened.servers.filter(
    ({ info }, at, all) => all.findIndex((each) => each.info.machine === info.machine) === at,
  )
  await claimServers(inspected)
  const hasQuorum: HasQuorum = async (manager) => (await findCluster([manager], o)).hasLeader === true
  const founding = o.restore && (await openBootstrapBackup(o.restore, inspected, hasQuorum, o.signal))
  const distinct = founding?.servers ?? inspected
  // A server that responds under a new target replaces its old one.
  const hasMoved = (target: string) =>
    distinct.some(({ info }) => info.identity && info.identity.node === o.context?.nodes?.[target])
  const run = { ...prepared, founding, failures: new Map([...opened.failures].filter(([target]) => !hasMoved(target))) }
  const { cluster, outage } = await findCluster(
    distinct.filter(({ info }) => !info.survivor?.isMember),
    o,
  )
  if (outage === undefined) return await addTo(cluster, distinct, run, o)

  const members = distinct.filter(({ info }) => info.unit !== undefined && info.identity?.cluster === cluster?.id)
  const repair = await repairFirewalls(members, { ...prepared.planInput, cluster }, outage, o)
  if (!repair.isApplied) return { ...repair, context: o.context }
  const repaired = await Promise.all(distinct.map(async ({ shell }) => ({ shell, info: await inspectServer(shell) })))
  const recovered = await retryUntil(repair.plan.servers[0]?.target ?? '', 'the cluster has a quorum', o, async () => {
    const found = await findCluster(repaired, o)
    return found.outage === undefined && found.cluster?.nodes !== undefined && found.cluster
  })
  const confirm = (plan: ServerPlan) => (plan.servers.length === 0 && o.context !== undefined) || isConfirmed(o, plan)
  const rest = await addTo(recovered, repaired, run, { ...o, confirm })
  return { ...rest, plan: { ...rest.plan, servers: [...repair.plan.servers, ...rest.plan.servers] } }
}

/** Lets the members reach each other again. Roles and settings wait for the quorum, because only a leader knows the nodes. */
async function repairFirewalls(
  members: readonly InspectedServer[],
  planInput: Omit<ServerPlanInput, 'servers' | 'firewall'>,
  outage: Error,
  o: AddOptions,
): Promise<ServerChange> {
  const { works } = planServers({
    ...planInput,
    settings: {},
    servers: members.map(({ info }) => info),
    firewall: o.firewall ?? true,
  })
  const jobs = members
    .map((server, at) => ({ ...server, work: works[at] as ServerWork }))
    .filter(({ work }) => work.rules.length > 0)
  const hint = `\nif the managers run, check that ${otherFirewalls} let them reach each other; skein doctor shows which connections fail`
  if (jobs.length === 0) throwIfAny([Object.assign(outage, { message: outage.message + hint })])
  const plan = {
    summary: `repair the firewall rules of the cluster ${planInput.cluster?.id}, which has no quorum`,
    servers: jobs.map(({ info, work }) => ({ target: info.target, steps: work.rules.map((rule) => `ufw ${rule}`) })),
    notes: ['other changes are planned once the quorum is back'],
  }
  const isApplied = await isConfirmed(o, plan)
  if (isApplied) await onEach(jobs, (job) => addRules(job.shell, job.work.rules))
  return { plan, isApplied, warnings: [] }
}

/**
 * Plans the changes, has them confirmed and applies them.
 * @param run Its `founding` is the backup from which a restore bootstraps the cluster. Its `failures` are the context's servers
 * that could not be inspected.
 */
async function addTo(
  cluster: ServerPlanInput['cluster'],
  distinct: readonly InspectedServer[],
  run: Prepared & { readonly founding: BootstrapBackup | undefined; readonly failures: ReadonlyMap<string, unknown> },
  o: AddOptions,
) {
  const { build, planInput, founding, failures } = run
  const { targets, firewall = true } = o
  // A server of the context that was emptied or removed is only added when it is named.
  const isListed = ({ info }: InspectedServer) => info.identity?.cluster === cluster?.id && isMember(info, cluster)
  const servers = distinct.filter((server) => targets.includes(server.info.target) || isListed(server))
  const { works, problems, skipped, ...displayed } = planServers({
    ...planInput,
    servers: servers.map(({ info }) => info),
    cluster,
    firewall,
  })
  const jobs = servers.map((server, at) => ({ ...server, work: works[at] as ServerWork }))
  const absent = [...failures.values()]
  if (works.some(({ start }) => start === 'restart')) throwIfAny(absent) // they would keep the old settings
  throwIfAny(problems)
  /** Servers that still need firewall rules are checked later, once they have them. */
  throwIfAny(await checkConnectivity(jobs, ({ rules }) => rules.length === 0))
  const use = `${o.context === undefined ? 'adopt' : 'join'} the cluster ${cluster?.id}`
  const plan = {
    summary: founding?.summary ?? (cluster === undefined ? 'bootstrap a new cluster' : use),
    servers: displayed.servers,
    notes: [...(founding?.notes ?? []), ...displayed.notes, ...absent.map(messageOf), ...skipped],
  }
  const isTakeover = servers.some(({ info }) => info.survivor?.isMember)
  if (isTakeover && !o.confirm)
    throw invalidOption('confirm', 'confirm: taking over a server of the old cluster needs a confirmation of the plan', o.confirm)
  if (!(await isConfirmed(o, plan))) return { plan, isApplied: false, warnings: [], context: o.context }
  const shouldKeep = (target: string) => failures.has(target) || servers.some(({ info }) => info.target === target)
  const known = [...new Set([...(o.context?.targets ?? []), ...targets])].filter(shouldKeep)
  const { context, warnings } = await applyPlan(jobs, known, build, o, founding)
  return { plan, isApplied: true, context, warnings: [...skipped, ...warnings] }
}

/**
 * Finds the cluster that the servers will join. `cluster` is undefined if they must bootstrap one. `outage` is set if its
 * managers are running but have no leader. `hasLeader` is true if a leader has answered any request.
 */
async function findCluster(
  servers: readonly InspectedServer[],
  o: AddOptions,
): Promise<{ cluster?: ServerPlanInput['cluster']; outage?: Error; hasLeader?: boolean }> {
  // A server whose address has changed is known by its node's id.
  const isOfContext = ({ target, identity }: InspectedServer['info']): boolean =>
    o.context === undefined ||
    o.context.targets.includes(target) ||
    Object.values(o.context.nodes ?? {}).includes(identity?.node ?? '')
  const members = servers.filter(({ info }) => info.identity?.cluster && isOfContext(info))
  const managers = members.filter(({ info }) => info.identity?.role === 'manager')
  const running = managers.find(({ info }) => info.unit?.isActive)
  const { identity, target = '', dir } = (running ?? managers[0] ?? members[0])?.info ?? {}
  if (o.context === undefined && identity === undefined) return {}
  const message = `${dir} belongs to a worker of the cluster ${identity?.cluster}. To adopt that cluster, also name a manager. If its managers are lost, rebuild it with --restore, which keeps this server's data. To leave it, run skein server rm ${target} in that cluster, and then rename ${dir}`
  if (o.context === undefined && managers.length === 0) throwIfAny([serverError(target, 'other-cluster', message)])
  // Stopped managers are started by the plan.
  if (running === undefined && managers.length > 0) {
    rejectOldManagers(managers)
    return { cluster: { id: identity?.cluster, nodes: undefined } }
  }
  const targets = [...new Set([...members.map(({ info }) => info.target), ...(o.context?.targets ?? [])])]
  const context = o.context && { ...o.context, targets: o.context.targets.length === 0 ? [] : targets }
  await using client = await connectTo(context ?? (await borrowKey(running as InspectedServer, o)), o).catch((error: Error) => {
    rejectOldManagers(managers, error)
    const hint = "\nif the context's cluster is gone, or these servers are for another, add --new-context NAME"
    throw Object.assign(error, { message: error.message + (managers.length === 0 ? hint : '') })
  })
  const [{ cluster: id, level = 1 }, { items, stale }] = await Promise.all([client.clusterStatus(), client.nodes.list()])
  // A new manager would cut the old nodes off as soon as it leads.
  const tooOld = stale ? undefined : whyTooOld(level, items)
  if (tooOld !== undefined) throw tooOldError(`cluster ${id}`, tooOld)
  // Requesting a join string tests both that the key may add nodes and that the cluster has a leader.
  let hasLeader = !stale
  try {
    await client.invite('worker', { deadlineMs: 10_000 })
    hasLeader = true
  } catch (error) {
    o.signal?.throwIfAborted()
    if (isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) throwIfAny([error])
    if (managers.every(({ info }) => info.unit?.isActive))
      return { cluster: { id, nodes: undefined }, outage: error as Error, hasLeader }
  }
  return { cluster: { id, nodes: stale ? undefined : items, isRouted: await hasRoutedNetwork(client) }, hasLeader }
}

/** The short-lived key with which commands on a manager reach its peer. */
async function borrowKey({ shell, info: { target, dir } }: InspectedServer, o: AddOptions): Promise<ServerContext> {
  const read = () => shell.run('cat "$1/control.json" 2>/dev/null || true', { args: [dir] })
  return {
    connect: await retryUntil(
      target,
      'its peer has written control.json',
      o,
      async () => /"url": *"([^"]+)"/.exec(await read())?.[1],
    ),
    targets: [target],
  }
}

/**
 * Checks that each new server can connect to the managers, and that all servers can connect to each new one. Returns the
 * failures. `isDue` selects the destinations to check.
 */
async function checkConnectivity(jobs: readonly Job[], isDue: (work: ServerWork) => boolean): Promise<unknown[]> {
  const dial = async ({ shell, work: from }: Job) => {
    const isNeeded = (to: ServerWork) => to.isNew || (from.isNew && isManager(to))
    const addresses = jobs.flatMap(({ work }) => (work !== from && isDue(work) && isNeeded(work) && work.address) || [])
    const hint = `open that port for TCP and UDP in ${otherFirewalls}, or name another address with --advertise`
    return (await unreachableAddresses(shell, addresses)).map((address) =>
      serverError(shell.target, 'firewall', `it cannot reach ${address}; ${hint}`),
    )
  }
  return (await Promise.all(jobs.map(dial))).flat()
}

/**
 * Applies the plan in order: firewall rules, software, bootstrap or start of stopped peers, restarts one at a time, joins, and
 * promotions.
 */
async function applyPlan(
  jobs: readonly Job[],
  targets: readonly string[],
  build: SkeinBuild,
  o: AddOptions,
  founding: BootstrapBackup | undefined,
) {
  const starting = (...starts: ServerWork['start'][]) => jobs.filter(({ work }) => starts.includes(work.start))
  const report = ({ info }: Job, text: string) => reportProgress(o, `${info.target}: ${text}`)
  await onEach(jobs, (job) => addRules(job.shell, job.work.rules))
  await onEach(jobs, (job) => deleteRules(job.shell, job.info.ufw ?? [], job.work.staleSources))
  const [blocked] = await checkConnectivity(jobs, ({ rules }) => rules.length > 0)
  if (blocked !== undefined) throw blocked
  await onEach(jobs, (job) => installSoftware(job, job.work, build, o))
  const ofRestore: string[] = []
  await onEach(starting('found', 'resume', undefined), async (job) => {
    const { info, name, start } = job.work
    const fill = async (): Promise<void> => {
      for (const text of (await founding?.prepare(job.shell, info.dir, name)) ?? []) {
        // Report the warning now, because the restored services start long before the command finishes.
        report(job, `warning: ${text}`)
        ofRestore.push(text)
      }
    }
    await configureServer(job, job.work, start === 'found' ? { fill } : {})
    if (start !== undefined) report(job, start === 'found' ? 'has bootstrapped the cluster' : 'its peer runs')
  })
  const manager = jobs.find(({ work }) => isManager(work))
  let context = withTargets(o.context ?? { connect: await createKey(manager as Job, o) }, targets, jobs)
  await o.onContext?.(context)
  await using client = await connectTo(o.context?.targets.length === 0 ? o.context : context, o)
  const isReady = async ({ work }: Job) =>
    (await client.nodes.list()).items.some(({ name, state }) => name === work.name && state === 'ready')
  for (const job of starting('restart')) {
    await retryUntil(job.info.target, 'the other managers have a quorum without it', o, async () => {
      const { quorum } = await client.clusterStatus()
      return !isManager(job.work) || quorum.voters < 3 || quorum.mayLose > 0
    })
    await configureServer(job, job.work)
    await retryUntil(job.info.target, 'its node is ready again', o, () => isReady(job))
    report(job, 'has restarted with its new settings')
  }
  await onEach(starting('join'), async (job) => {
    await configureServer(job, job.work, {
      join: await retryUntil(job.info.target, 'the cluster has a leader', o, () => client.invite('worker')),
    })
    report(job, 'has joined')
  })
  await onEach(starting('found', 'join', 'resume'), (job) =>
    retryUntil(job.info.target, 'its node is ready', o, () => isReady(job)),
  )
  for (const job of jobs.filter(({ work }) => work.isPromoted)) {
    await changeRole(client, job.info.target, job.work.name, 'promote', o)
    report(job, 'is a manager')
  }
  const { items } = await client.nodes.list()
  // An interrupted run may have left a promotion in progress.
  for (const { name } of items.filter(({ becoming }) => becoming === 'manager'))
    await changeRole(client, name, name, 'promote', o)
  const ids = jobs.flatMap(({ info, work }) => items.filter(({ name }) => name === work.name).map(({ id }) => [info.target, id]))
  context = { connect: withManagers(context.connect, items), targets, nodes: { ...context.nodes, ...Object.fromEntries(ids) } }
  await o.onContext?.(context)
  const ofVolumes = (await founding?.finish(client)) ?? []
  return { context, warnings: [...ofRestore, ...ofVolumes, ...(await warningsOf(jobs, client, o))] }
}

/** Unlike `Promise.all`, leaves no step running after a failure. */
async function onEach(jobs: readonly Job[], step: (job: Job) => Promise<unknown>): Promise<void> {
  for (const outcome of await Promise.allSettled(jobs.map(step))) if (outcome.status === 'rejected') throw outcome.reason
}

/**
 * Creates an admin access key, whose secret is generated on this machine. Its name gets a random suffix, because an existing key
 * with the same name may belong to another laptop.
 */
async function createKey(manager: Job, o: AddOptions): Promise<string> {
  await using client = await connectTo(await borrowKey(manager, o), o)
  const name = () =>
    `${
      hostname()
        .replace(/[^a-z\d.-]/gi, '')
        .slice(0, 40) || 'laptop'
    }-${makeId(systemRandom).slice(0, 4)}`
  return (
    await retryUntil(manager.info.target, 'the cluster has a leader', o, () =>
      client.access.create({ name: name(), role: 'admin' }),
    )
  ).key
}

/**
 * Collects warnings by connecting to the servers' web ports from this machine and, if a server is new, by running the cluster's
 * `doctor` checks.
 */
async function warningsOf(jobs: readonly Job[], client: Client, o: AddOptions): Promise<string[]> {
  const visitors = await Promise.all(jobs.map(({ info, work }) => checkPublicPorts(info.target, work.webPorts, o)))
  const findings = jobs.some(({ work }) => work.isNew) ? (await client.doctor()).findings : []
  const checks = ['addresses', 'datagrams', 'rights', 'firewall', 'names']
  const found = findings.filter(({ check, state }) => state !== 'fine' && checks.includes(check))
  // A new node reports on its datagrams only after some seconds, and a lone node sends none.
  const early = jobs.length > 1 ? ['UDP between the servers is not checked yet; skein doctor shows it within a minute'] : []
  const texts = found.flatMap(({ check, text, remedy, unknown }) =>
    check === 'datagrams' && unknown ? early : `${check}: ${text}${remedy ? `; ${remedy}` : ''}`,
  )
  // Only the restored cluster knows its networks, so the plan could not include them.
  if (o.restore !== undefined && !o.routed && (await hasRoutedNetwork(client)))
    texts.push('the restored cluster has routed networks; prepare the servers for them with skein server add --routed')
  return [...texts, ...visitors.flat()]
}
