/**
 * `skein server upgrade`, which runs on the user's machine. Over SSH, it switches one server at a time to this version of skein,
 * with its Node and systemd unit. Each version has its own folder on the server, and a switch restarts the peer from another
 * folder.
 *
 * Once the cluster's feature level rises, older versions cannot run. So during the upgrade a label on the managers (a "hold")
 * keeps it down, and a server that fails can be switched back.
 */

import { randomBytes } from 'node:crypto'
import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { messageOf } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { writeFileAtomic } from '../../base/storage/atomic-file.js'
import { systemClock } from '../../base/system.js'
import { releaseLevel, releaseVersion } from '../../base/version.js'
import { writeBackup } from '../../features/backup/backup-file.js'
import { runWithOptions } from '../../model/call-warnings.js'
import { holdLabel } from '../../model/level.js'
import { allNamespaces } from '../../model/tenants/namespace.js'
import { parseAddress } from '../../overlay/transport/index.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { Client } from '../../protocol/contract/cluster.js'
import type { Node } from '../../protocol/contract/nodes.js'
import { prepareInstall } from './carry-out.js'
import { isConfirmed } from './confirm.js'
import { unreachableAddresses } from './firewall.js'
import {
  type ChangeOptions,
  claimServers,
  connectTo,
  openServers,
  reportProgress,
  type ServerChange,
  type ServerContext,
  throwIfAny,
} from './fleet.js'
import type { InspectedServer } from './inspect.js'
import { outdatedFiles, uploadAcme, uploadRelease } from './install.js'
import {
  describeNodeSource,
  folderOf,
  installedNode,
  type NodeOptions,
  type NodeSource,
  nodeSource,
  nodeWarnings,
} from './node-source.js'
import { isTooOld, rejectOldManagers, tooOldError, whyTooOld } from './old-cluster.js'
import { checkOptionNames } from './options/names.js'
import { withTargets } from './records.js'
import { hasRoutedNetwork } from './routing.js'
import { routingBlockers, routingNeed } from './routing-plan.js'
import { serverError } from './ssh.js'
import { memberBlockers } from './upgrade-members.js'
import { degradedServices, holderOf, isVoter, ownHold, restartBlockers, restartedTasks, upgradeRank } from './upgrade-plan.js'
import { routingJobs, runRoutingJobs, withRoutingSteps } from './upgrade-routing.js'
import {
  beginSwitch,
  endSwitch,
  nodeVersionIn,
  type RunningInstall,
  removeOldVersions,
  runningOn,
  switchBack,
} from './upgrade-steps.js'

/** The options of `upgradeServers`. */
export interface UpgradeOptions extends ChangeOptions, NodeOptions {
  /** The cluster, as `addServers` has returned it. */
  readonly context: ServerContext
  /** Where the backup goes, on this machine. */
  readonly backup: string
  /** Encrypts the backup. Default: a random passphrase, which is written next to the backup as `BACKUP.passphrase`. */
  readonly passphrase?: string | undefined
  /** Prepares the servers for routed networks, by installing WireGuard. That also happens if the cluster has such a network. */
  readonly routed?: boolean | undefined
  /** Whether to add the rules for routed networks to an active ufw. Default true. */
  readonly firewall?: boolean | undefined
}

interface Job extends InspectedServer {
  readonly node: Node
  readonly running: RunningInstall
  /** The folder that the server is to run, and where its Node comes from. */
  readonly folder: string
  readonly source: NodeSource
}

/** After a restart, `doctor` may need a minute to compare the clocks, and replaced tasks may need as long to start. */
const upgradeGateMs = 150_000
/**
 * How long a node may take to rejoin after its unit starts. After 60 s, the cluster replaces the containers that it left running.
 */
const rejoinTimeoutMs = 45_000
/** A peer that crashes within this time of rejoining counts as broken. */
const stableAfterMs = 5_000
/** A version with its Node takes about 130 MiB, and its archives are unpacked on that disk. */
const versionBytes = 300 * 2 ** 20

/**
 * Backs up the cluster, holds its feature level, and switches the context's servers to this version of skein, one at a time and
 * the leader last. A server that does not rejoin is switched back, and the call rejects. Call it again to resume after an
 * interruption. A server that already has this version is still switched if its Node changes, or if its systemd unit is outdated.
 * @throws ERR_SKEIN_SERVER (reasons `gate`, `switched-back`, `downgrade`, `too-old` and others), ERR_SKEIN_UNREACHABLE
 */
export async function upgradeServers(o: UpgradeOptions): Promise<ServerChange> {
  checkOptionNames('upgradeServers', o)
  return await runWithOptions(o, 'server', upgradeCluster)
}

async function upgradeCluster(o: UpgradeOptions): Promise<ServerChange> {
  if (!o.context?.targets.length)
    throw invalidOption('context', 'context: it names no servers; adopt them with skein server add user@host', undefined)
  if (!o.backup) throw invalidOption('backup', 'backup: expected the path of a file', o.backup)
  const { build, planInput } = await prepareInstall(o, {})
  const skein = build.skein.name
  await using opened = await openServers(o.context.targets, o)
  throwIfAny([...opened.failures.values()])
  const distinct = [...new Map(opened.servers.map((server) => [server.info.machine, server])).values()]
  await claimServers(distinct)
  const servers = await Promise.all(distinct.map(async (server) => ({ ...server, running: await runningOn(server) })))
  // The cluster may have no quorum until an interrupted switch is undone. `previous` is the earlier folder of a server whose
  // switch has been neither confirmed nor undone.
  const begun = servers.filter(({ running }) => running.previous !== undefined)
  for (const { info, running } of begun)
    if (isTooOld(running.previous)) throw tooOldError(info.target, `its switch from ${running.previous} was interrupted`)
  const broken = begun.find(({ running }) => running.pid === undefined)
  if (broken !== undefined) return await undoSwitch(broken, o)
  await using client = await connectTo(o.context, o).catch((error: unknown) => {
    rejectOldManagers(servers, error)
    return begun.length > 0 ? undefined : Promise.reject(error)
  })
  if (client === undefined) return await undoSwitch(begun[0] as InspectedServer, o)

  const [{ cluster, level = 1 }, { items: nodes }] = await Promise.all([client.clusterStatus(), client.nodes.list()])
  const tooOld = whyTooOld(level, nodes)
  if (tooOld !== undefined) throw tooOldError(`cluster ${cluster}`, tooOld)
  const jobs = servers.map((server) => ({
    ...server,
    node: nodes.find(({ id }) => id === server.info.identity?.node) as Node,
    folder: folderOf(skein, server.info, planInput),
    source: nodeSource(server.info, planInput),
  }))
  throwIfAny(jobs.flatMap((job) => blockerOf(job, level) ?? []))
  const need = routingNeed({ isRequested: o.routed, isInUse: await hasRoutedNetwork(client) })
  const blockers = routingBlockers(
    jobs.map(({ info }) => info),
    need,
  )
  throwIfAny(blockers.problems)
  const routing = routingJobs(jobs, nodes, { need, firewall: o.firewall ?? true })
  const due = jobs.filter((job) => needsRestart(job) || job.running.previous)
  const skipped = nodes
    .filter((node) => !jobs.some((job) => job.node === node))
    .map(({ name }) => `node ${name} is not in the context, so it keeps its release; skein server add user@host includes it`)
  const described = await describe(client, due, nodes, o)
  const summary = `upgrade the cluster ${cluster} to skein ${skein}`
  const oldNodes = new Set(jobs.flatMap(({ source }) => nodeWarnings(source.version, planInput.wallMs)))
  const plan = {
    summary,
    servers: withRoutingSteps(described.servers, routing),
    notes: [...described.notes, ...blockers.notes, ...oldNodes, ...skipped],
  }
  if (!(await isConfirmed(o, plan))) return { plan, isApplied: false, warnings: [] }

  await o.onContext?.(withTargets(o.context, o.context.targets, opened.servers))
  const unprepared = await runRoutingJobs(routing, need)
  if (due.length > 0) {
    await backUp(client, o)
    const uploads = due.map(async (job) => {
      await uploadRelease(job, build, job)
      if (build.acme !== undefined && job.info.acme !== undefined && job.info.acme !== build.acme.name)
        await uploadAcme(job, build.acme)
    })
    throwIfAny((await Promise.allSettled(uploads)).flatMap((outcome) => (outcome.status === 'rejected' ? outcome.reason : [])))
    reportProgress(o, `every server has skein ${skein}`)
    // Set a hold on each manager that has none. Its value marks it as the upgrade's, so that `finish` leaves the user's alone.
    for (const node of nodes.filter((each) => each.role === 'manager' && holderOf(each) === undefined))
      await client.nodes.label(node.id, { [holdLabel]: ownHold(level) })
    reportProgress(o, `feature level ${level} is held`)
    await switchAll(client, due, jobs, o)
  }
  // The plan could not know the version in the user's own archive.
  const unpacked = await Promise.all(
    jobs.flatMap((job) => (job.source.version === undefined ? nodeVersionIn(job, job.folder) : [])),
  )
  const oldArchives = new Set(unpacked.flatMap((version) => nodeWarnings(version, planInput.wallMs)))
  return { plan, isApplied: true, warnings: [...skipped, ...unprepared, ...oldArchives, ...(await finish(client, jobs, o))] }
}

function needsRestart({ info, running, folder }: Job): boolean {
  return info.current !== folder || running.folder !== folder || info.isRestartDue || outdatedFiles(info, folder).length > 0
}

function blockerOf({ info, node, folder }: Job, level: number): Error | undefined {
  const blocker = (reason: string, message: string) => serverError(info.target, reason, message)
  if (level > releaseLevel)
    return blocker(
      'downgrade',
      `the cluster is at feature level ${level}, which skein ${releaseVersion} cannot run; use a newer skein`,
    )
  if (node === undefined) return blocker('other-cluster', 'it is not a node of this cluster; use skein server add or rm')
  if (info.current === undefined || info.unit === undefined)
    return blocker('not-adopted', 'skein was installed by hand; adopt the server first with skein server add')
  if (!info.folders.includes(folder) && info.freeBytes.versions < versionBytes)
    return blocker('disk', `another version needs ${versionBytes / 2 ** 20} MiB in /opt/skein; free some disk space`)
  return undefined
}

async function undoSwitch(server: InspectedServer, o: UpgradeOptions): Promise<ServerChange> {
  const { target } = server.info
  const steps = ['switch back, because its peer has not returned from an interrupted upgrade']
  const plan = { summary: 'undo an interrupted switch', servers: [{ target, steps }], notes: [] }
  if (!(await isConfirmed(o, plan))) return { plan, isApplied: false, warnings: [] }
  const outcome = await switchBack(server, async () => undefined)
  throw serverError(target, 'switched-back', `its peer has not returned from an interrupted upgrade\n${outcome}`)
}

async function describe(client: Client, due: readonly Job[], nodes: readonly Node[], o: UpgradeOptions) {
  const all = client.namespace(allNamespaces)
  const [{ items: tasks }, { items: services }] = await Promise.all([all.tasks.list(), all.services.list()])
  const servers = inUpgradeOrder(due, nodes).map(({ info, node, running, folder, source }) => {
    const { target, current } = info
    const [installed, files] = [installedNode(info), outdatedFiles(info, folder)]
    const keepsNode = folder === current || source.from === installed?.path
    const changes = [
      ...(keepsNode ? [] : [`replace Node ${installed?.version ?? '?'} with ${describeNodeSource(source)}`]),
      ...(files.length === 0 ? [] : [`rewrite ${files.join(', ')}; the peer's flags stay`]),
    ]
    const keepsTasks = keepsTasksOn(info)
    const gap = keepsTasks && running.killMode === 'process' ? [] : ['its ports and routes close while the peer restarts']
    const step = `switch the ${node.leader ? 'leader' : node.role} ${node.name} from ${running.previous ?? current}, and restart its peer`
    return { target, steps: [step, ...changes, ...gap, ...restartedTasks(node.id, keepsTasks, tasks, services)] }
  })
  const voters = nodes.filter(isVoter).length
  const notes = [
    `first a backup goes to ${o.backup}, encrypted with ${o.passphrase === undefined ? 'the passphrase in the .passphrase file beside it' : 'your passphrase'}; skein restore reads it, and it holds no volumes or images`,
    nodes.some((node) => holderOf(node) === 'user')
      ? 'your own hold on the feature level remains'
      : 'the feature level is held until the last server is upgraded; after that, you cannot downgrade to a release below the new level',
    voters < 3 &&
      `PAUSE: with ${voters === 1 ? 'one manager' : 'two managers'}, nothing can be changed or replaced while a manager restarts`,
  ]
  if (due.length > 0) return { servers, notes: notes.filter((note) => note !== false) }
  const steps = ['release the feature level hold left by an interrupted upgrade']
  return { servers: nodes.filter((node) => holderOf(node) === 'upgrade').map(({ name }) => ({ target: name, steps })), notes: [] }
}

function inUpgradeOrder(jobs: readonly Job[], nodes: readonly Node[]): Job[] {
  const rank = ({ node, running }: Job) =>
    upgradeRank(nodes.find(({ id }) => id === node.id) ?? node, running.previous !== undefined)
  return jobs.toSorted((a, b) => rank(a) - rank(b))
}

async function backUp(client: Client, o: UpgradeOptions): Promise<void> {
  const { backup, passphrase: input, signal } = o
  const passphrase = input ?? randomBytes(24).toString('base64url')
  await mkdir(dirname(backup), { recursive: true, mode: 0o700 })
  // An upgrade changes only the cluster's state, so the file need not hold volumes or images.
  await writeBackup(backup, client.backup({ passphrase, signal, onWarning: () => undefined }))
  if (input === undefined) await writeFileAtomic(`${backup}.passphrase`, `${passphrase}\n`)
  reportProgress(o, `the backup is in ${backup}`)
}

async function switchAll(client: Client, due: readonly Job[], jobs: readonly Job[], o: UpgradeOptions) {
  const services = async () => (await client.namespace(allNamespaces).services.list()).items
  for (let left = due; left.length > 0;) {
    // The leader may have changed since the plan.
    const [job, ...rest] = inUpgradeOrder(left, (await client.nodes.list()).items) as [Job, ...Job[]]
    const { info, running, folder } = job
    if (needsRestart(job) && running.pid !== undefined)
      await waitFor(job, 'gate', 'it cannot be stopped safely', upgradeGateMs, o, async () => [
        ...(await checkUpgradeGate(client, job, jobs)),
        ...(await checkMembers(client, job)),
      ])
    const before = await services()
    reportProgress(o, `${info.target}: switching`)
    try {
      if (needsRestart(job)) await beginSwitch(job, running.folder ?? info.current ?? '', folder)
      await awaitReturn(client, job, o)
    } catch (error) {
      o.signal?.throwIfAborted()
      const outcome = await switchBack(job, () => awaitReturn(client, job, o))
      const message = `the upgrade has stopped, and the feature level stays held\n${messageOf(error)}\n${outcome}`
      throw serverError(info.target, 'switched-back', message)
    }
    await endSwitch(job)
    reportProgress(o, `${info.target}: runs skein ${folder}`)
    await waitFor(job, 'tasks', 'its tasks have not returned', upgradeGateMs, o, async () =>
      degradedServices(before, await services()),
    )
    left = rest
  }
}

/**
 * Returns the reasons why the node cannot safely restart now. The managers may have no result for some connections, so these
 * are also tested from the servers over SSH.
 */
async function checkUpgradeGate(client: Client, { node }: Job, jobs: readonly Job[]): Promise<string[]> {
  const [{ findings }, { items: nodes }] = await Promise.all([client.doctor({ node: node.id }), client.nodes.list()])
  const next = nodes.find(({ id }) => id === node.id) ?? node
  const staying = isVoter(next) ? nodes.filter((each) => each !== next && isVoter(each) && each.state === 'ready') : []
  const dialFrom = async ({ shell, node: { id: from } }: Job) => {
    const others = staying.filter(({ id }) => id !== from)
    const failed = await unreachableAddresses(
      shell,
      others.map(({ address }) => parseAddress(address)),
      { mustAccept: true },
    )
    return others.map(({ id: to, address }) => ({ from, to, address, ...(failed.includes(address) && { fault: 'no response' }) }))
  }
  const dials = (await Promise.all(jobs.filter((job) => job.node !== node).map(dialFrom))).flat()
  return restartBlockers({ next, nodes, status: await client.clusterStatus(), findings, dials })
}

function keepsTasksOn({ unit }: Job['info']): boolean {
  return unit?.expanded.flags.includes('--keep-tasks') === true
}

async function checkMembers(client: Client, { node, info }: Job): Promise<string[]> {
  const all = client.namespace(allNamespaces)
  const { items: networks } = await all.networks.list()
  if (!networks.some(({ routed }) => routed)) return []
  const [{ items: tasks }, { items: services }] = await Promise.all([all.tasks.list(), all.services.list()])
  return memberBlockers(node.id, keepsTasksOn(info), { services, tasks, networks, nowMs: systemClock.wallMs() })
}

/**
 * Waits until the unit's current process has registered and, for a voter, votes again. Then checks that it stays up for
 * `stableAfterMs`.
 */
async function awaitReturn(client: Client, job: Job, o: UpgradeOptions): Promise<void> {
  const { pid } = await runningOn(job)
  const hasEnded = async () => pid === undefined || (await runningOn(job)).pid !== pid
  await waitFor(job, 'return', 'it has not returned', rejoinTimeoutMs, o, async () => {
    if (await hasEnded()) return []
    const { state, description, raft } = await client.nodes.get(job.node.id, { deadlineMs: 10_000 })
    if (state !== 'ready' || description?.pid !== pid) return ['its new peer has not registered']
    return isVoter(job.node) && !isVoter({ raft }) ? ['it does not vote'] : []
  })
  if (!(await hasEnded())) await pause(systemClock, stableAfterMs, o.signal)
  if (await hasEnded())
    throw serverError(job.info.target, 'return', `its peer has exited after its start; see journalctl -u ${job.info.unit?.name}`)
}

/** Repeats the check until it finds no blocker. An error is a blocker too, because managers come and go meanwhile. */
async function waitFor(
  job: Job,
  reason: string,
  message: string,
  limitMs: number,
  o: UpgradeOptions,
  check: () => Promise<string[]>,
) {
  const { target } = job.info
  for (let [sinceMs, lastReported] = [systemClock.now(), '']; ; await pause(systemClock, 1_000, o.signal)) {
    const explanation = (await check().catch((error: unknown) => [messageOf(error)])).join('; ')
    o.signal?.throwIfAborted()
    if (explanation === '') return
    if (systemClock.now() > sinceMs + limitMs)
      throw serverError(target, reason, `${message}: ${explanation}. Fix that, and run skein server upgrade again`)
    if (explanation !== lastReported) reportProgress(o, `${target}: waiting: ${explanation}`)
    lastReported = explanation
  }
}

/**
 * Releases the feature level hold, and removes old versions. This also completes an upgrade that was interrupted after its last
 * switch.
 */
async function finish(client: Client, jobs: readonly Job[], o: UpgradeOptions): Promise<string[]> {
  const { items } = await client.nodes.list()
  const own = items.filter((node) => holderOf(node) === 'upgrade')
  for (const { id } of own) await client.nodes.label(id, { [holdLabel]: null })
  if (items.some((node) => holderOf(node) === 'user'))
    return ['your own hold on the feature level remains, and so do the earlier versions; skein level release removes it']
  if (own.length > 0) reportProgress(o, 'the feature level is released')
  const leftovers = jobs.map(async (job) =>
    (await removeOldVersions(job)).map(
      (old) => `${job.info.target}: ${old} is still in use; the next skein server upgrade removes it`,
    ),
  )
  return (await Promise.all(leftovers)).flat()
}
