/**
 * Start-up steps that create a peer's manager, if it has that role, and its agent, which runs the tasks that the leader assigns
 * to this node.
 */

import { join } from 'node:path'
import { systemHeap } from '../../base/heap.js'
import { isReplaced } from '../../base/installation.js'
import { systemRandom } from '../../base/system.js'
import { tryCallback } from '../../base/user-code.js'
import { taskBlobs } from '../../features/blobs/fetch.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import { Agent } from '../../runtime/agent/index.js'
import { TaskFolders } from '../../runtime/agent/task-folders.js'
import { driverDirOf } from '../../runtime/drivers/driver-dir.js'
import type { AppEvents } from '../app-events.js'
import type { LeaseHolders } from '../client/app-side.js'
import { forgetManagersData } from '../directory/remove-manager-data.js'
import { sharedStorage } from '../directory/shared-storage.js'
import { describeNode } from '../host/describe-node.js'
import { HealthMeter } from '../host/health-meter.js'
import { platformReader } from '../host/platform.js'
import { freeDiskBytes } from '../host/system-info.js'
import type { StartupWatch } from '../joining/startup-watch.js'
import { throwIfStopping } from '../parts.js'
import { RoleChange } from '../role-change.js'
import { blobStoreCaller } from '../rpc/blob-store-calls.js'
import { handleDial } from '../rpc/dial-calls.js'
import { dataHost, engineStoreHost, filesReporter } from '../rpc/engine-calls.js'
import { localLogs } from '../rpc/local-logs.js'
import { taskCaller } from '../rpc/task-access.js'
import { SessionFinder } from '../session/session-finder.js'
import { type PeerState, requireStarted } from './peer-state.js'
import { fetchPeerReport } from './report.js'
import { startMeter, usageSources } from './usage.js'

/**
 * Opens the manager if that is the stored role, and prepares for later promotions and demotions.
 * @param holders Runs the app's `onLeader` callbacks, and so is told when this peer leads.
 */
export async function startRoles(peer: PeerState, holders: LeaseHolders, events: AppEvents): Promise<void> {
  const [gossip, membership] = [peer.theGossip(), requireStarted(peer.membership, 'membership')]
  const pool = peer.thePool()
  const own = peer.ownKeys()
  const startupWatch = peer.startupWatch as StartupWatch
  const dir = peer.dir
  const storage = peer.theDirectory().storage
  const { logger } = peer.options
  peer.roles = new RoleChange({
    own,
    pool,
    logger,
    self: () => peer.known(),
    keep: (identity) => peer.identity.keep(identity),
    managers: () => peer.managerAddresses(),
    openManager: async () => {
      // Loaded lazily: the manager is half of all modules, and a worker does not need them.
      const { ManagerPart } = await import('../manager-part.js')
      return await ManagerPart.open({
        options: peer.options,
        dir,
        storage,
        pool,
        own,
        gossip,
        membership,
        startupWatch,
        clock: peer.clock,
        heap: peer.network.heap ?? (peer.network.clock === undefined ? systemHeap() : undefined),
        triage: peer.triage,
        machines: peer.machines,
        self: () => peer.known(),
        isPromoted: peer.isVoteAwaited,
        tookPart: () => recordRaftParticipation(peer),
        learn: (update) => peer.keyWork?.learn(update),
        levelIs: (level) => peer.identity.levelIs(level),
        hasCompany: () => peer.identity.hasCompany(),
        duplicates: () => peer.duplicates.found,
        leaderChanged: (leader, term) => {
          holders.leadsIn(leader === peer.id ? term : undefined)
          events.leaderChanged({ leader, name: leader && peer.nameOf(leader), term })
        },
        tablesChanged: () => events.namesChanged((node) => peer.nameOf(node)),
        onLeaderUnseen: () => peer.keyWork?.renew(),
        ingress: () => requireStarted(peer.ingress, 'ingress'),
        bulk: peer.bulk,
        usage: usageSources(peer),
        requestDial: (request) => handleDial(peer, request),
        fetchPeerReport: (node, address) => fetchPeerReport(peer, node, address),
        callBlobStore: blobStoreCaller(peer.id, peer.theBlobStore(), pool, peer.clock),
        callTask: taskCaller(peer.id, () => peer.agent, peer.thePool(), peer.clock),
        localLogs: (task, request, signal) => localLogs(peer, task, request, signal),
      })
    },
    settle: () => settleRole(peer),
    forget: () => forgetManagersData(dir, storage),
    fail: (error) => startupWatch.fail(error),
  })
  await peer.roles.begin()
  peer.rolesBegun.abort()
}

/** Records that this manager now has a Raft log, and drops the data that it needed for bootstrapping. */
async function recordRaftParticipation(peer: PeerState): Promise<void> {
  const { founding: _, ...rest } = peer.known()
  await peer.identity.keep({ ...rest, hasLog: true })
  await peer.ownKeys().founded()
}

/**
 * Delays a manager's start until its status as a voter has settled, because a rolling deploy stops the next old instance as soon
 * as this one is ready.
 */
export async function awaitVote(peer: PeerState): Promise<void> {
  peer.isVoteAwaited = true
  await peer.manager?.vote.settled(peer.stopping.signal)
}

/** Adapts gossip and the control file to the current role. */
export function settleRole(peer: PeerState): void {
  peer.theGossip().become(peer.known().role)
  peer.keyWork?.renewControlFile()
  peer.machines.roleChanged()
  peer.eventSources?.roleMayHaveChanged()
}

/**
 * Writes the control file, through which local CLI commands connect, before a leader is known. A manager without a quorum can
 * already serve stale reads and explain why it refuses writes.
 */
export async function startControlFileEarly(peer: PeerState): Promise<void> {
  if (peer.manager?.store.view().cluster !== undefined) await peer.keyWork?.startControlFile()
}

/** Starts the agent and the node's load reports. Resolves once the leader has registered this node. */
export async function startAgent(peer: PeerState, caller: ControlCaller, fail: (error: unknown) => Promise<void>): Promise<void> {
  const [pool, gossip] = [peer.thePool(), peer.theGossip()]
  const finder = new SessionFinder({
    node: peer.id,
    pool,
    clock: peer.clock,
    random: systemRandom,
    manager: () => peer.usableManager,
    managers: () => peer.managerAddresses(),
  })
  peer.finder = finder
  const registered = Promise.withResolvers<void>()
  const blobs = taskBlobs({ bulk: peer.bulk, clock: peer.clock }, caller, peer.id, peer.theBlobStore())
  const scratchDir = (): Promise<string> => peer.theBlobStore().scratchDir()
  // Give each driver that stores images and volumes its callbacks into the cluster.
  for (const { store } of peer.options.drivers)
    store?.connect({
      ...engineStoreHost(caller, peer.known().cluster, peer.id, () => peer.known().name),
      blobs,
      scratchDir,
      data: dataHost(caller, peer.id, peer.bulk),
    })
  const reportFiles = filesReporter(caller, peer.id)
  const { disk } = peer.theDirectory()
  peer.agent = new Agent({
    node: peer.id,
    description: (probeErrors) =>
      describeNode(peer.options.drivers, peer.options.genericResources, probeErrors, {
        clock: peer.clock,
        logger: peer.options.logger,
        signal: peer.stopping.signal,
      }),
    generic: peer.options.genericResources,
    address: () => peer.known().address,
    drivers: peer.options.drivers,
    driverDir: (name) => peer.dir && driverDirOf(peer.dir.path, name),
    blobs,
    reportFiles,
    folders: new TaskFolders({ dir: peer.dir && join(peer.dir.tasks, 'code'), logger: peer.options.logger, blobs, reportFiles }),
    logs: { ...peer.options.logs, dir: peer.dir?.logs, raftDir: peer.dir?.raft },
    storage: peer.dir && sharedStorage(peer.theDirectory().storage),
    disk,
    clock: peer.clock,
    random: systemRandom,
    logger: peer.options.logger,
    connect: (signal) => finder.connect(signal),
    rows: gossip.ownTasks,
    witness: gossip.ownEndpoints,
    traffic: peer.ingress,
    routes: peer.routed,
    // First called when a session opens.
    onManagers: (managers) => {
      peer.identity.saveManagers(managers)
      finder.onManagersChanged()
      void peer.eventSources?.sessionChanged()
      registered.resolve()
    },
  })
  await peer.agent.start()
  throwIfStopping(peer.stopping.signal)
  peer.ingress?.recovered(new Set(peer.agent.tasks().map(({ id }) => id)))
  const platform = platformReader(peer.clock)
  peer.theDirectory().watchDisk(peer.clock, () => peer.manager?.raft)
  const health = new HealthMeter({
    writeAgeMs: () => disk.writeAgeMs,
    diskFreeBytes: async () => (peer.dir === undefined ? undefined : await freeDiskBytes(peer.dir.path)),
    syncSeconds: () => peer.theDirectory().withTestSyncs(peer.manager?.raft.metrics().fsyncSeconds),
    datagrams: () => (peer.options.datagrams ? peer.membership?.hasDatagrams : undefined),
    certificate: () => peer.ownKeys().credentials.certificate,
  })
  const engine = peer.options.drivers.find(({ store }) => store !== undefined)
  gossip.meterLoad(peer.agent, (lag) => {
    const { liveRestore, ...engineDisk } = tryCallback('driver status', () => engine?.status?.().health) ?? {}
    const closedPorts = peer.ingress?.closedPorts()
    const untrustedProxies = peer.ingress?.untrustedProxies.read(peer.clock.now()) ?? []
    const memory = peer.manager?.memory.of(peer.id)
    return {
      ...health.sample(lag),
      ...(memory && { memory }),
      ...platform(),
      ...engineDisk,
      // A peer that does not keep its containers through its own restart is not expected to through the engine's.
      ...(peer.options.keepTasks && liveRestore !== undefined && { liveRestore }),
      ...(closedPorts && { closedPorts }),
      ...(untrustedProxies.length > 0 && { untrustedProxies }),
      ...(isReplaced() && { isReplaced: true }),
    }
  })
  startMeter(peer, peer.agent)
  // The agent fails if the node was removed or its disk failed. That fails the start, or stops a running peer.
  void peer.agent.ended.then((error) => {
    if (error === undefined) return
    registered.reject(error)
    if (peer.usableSinceMs !== undefined) void fail(error)
  })
  await peer.startupWatch?.waitFor('the leader has registered this node', registered.promise)
  peer.usableSinceMs = peer.clock.now()
}
