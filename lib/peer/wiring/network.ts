/**
 * Start-up steps that connect a peer to the others. They open its links (authenticated connections to other peers), choose its
 * advertised address, and start gossip, membership (the failure detector) and the ingress (the node's proxy).
 *
 * In the peer's state, `bulk` transfers large data, `chores` is a clock whose periodic timers are shared, and `ownKeys()` holds its
 * certificate and keys. `usableManager` is set once this peer is a manager that knows a leader.
 */

import { join, resolve } from 'node:path'
import { SkeinError } from '../../base/errors.js'
import { isLoopbackAddress } from '../../base/host-port.js'
import { systemRandom } from '../../base/system.js'
import type { ApiGate } from '../../control/manager/api/gate.js'
import { BlobStore } from '../../features/blobs/blob-store.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import { headOf } from '../../protocol/contract/call-options.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import type { Identity } from '../../protocol/security/index.js'
import { Ingress } from '../../runtime/ingress/index.js'
import { awaitNames } from '../address/await-names.js'
import { hasAddress, isOnBridge, namedAddress, widenedListen } from '../address/choose-address.js'
import { followAddress } from '../address/follow-address.js'
import { advertisedAddress, listenOnLastPort, openPool, routedListen } from '../address/listen.js'
import { hostAddresses, hostId, hostSourceTo } from '../host/system-info.js'
import { openDatagrams } from '../membership/datagrams.js'
import { PeerGossip } from '../membership/peer-gossip.js'
import { PeerMembership } from '../membership/peer-membership.js'
import { throwIfStopping } from '../parts.js'
import { offerBlobStore } from '../rpc/blob-store-calls.js'
import { auditRejections } from '../rpc/control-handlers.js'
import { handleDial } from '../rpc/dial-calls.js'
import { callEngine } from '../rpc/engine-calls.js'
import { localLogs } from '../rpc/local-logs.js'
import { installHandlers } from '../rpc/peer-handlers.js'
import { repeatEarlyCalls } from './early-calls.js'
import { type PeerState, requireStarted } from './peer-state.js'
import { ownReport } from './report.js'
import { ownUsage } from './usage.js'

export function startBlobs(peer: PeerState): void {
  peer.blobStore = new BlobStore(peer.dir?.blobs, peer.bulk)
  offerBlobStore(peer.bulk, peer.blobStore)
}

export async function startLinks(peer: PeerState, gate: ApiGate): Promise<void> {
  installHandlers(peer.handlers, {
    agent: () => peer.agent,
    report: () => ownReport(peer),
    usage: ownUsage(peer),
    bulk: peer.bulk,
    blobStore: () => peer.theBlobStore(),
    manager: () => peer.manager,
    managers: () => peer.managerAddresses(),
    pool: () => peer.thePool(),
    clock: peer.clock,
    gate,
    dial: (request) => handleDial(peer, request),
    engine: (request, signal) => callEngine(peer.options.drivers, request, signal),
    ingress: () => requireStarted(peer.ingress, 'ingress'),
    // The initial managers of a new cluster call this to find each other.
    meet: (question) => peer.clusterJoin.handleRequest(question, peer.ownKeys()),
    localLogs: (task, request, signal) => localLogs(peer, task, request, signal),
  })
  // A restarting manager accepts calls before it has loaded its tables. Those still unanswered by then run again locally.
  if (peer.stored?.role === 'manager') repeatEarlyCalls(peer.handlers, peer.rolesBegun.signal)
  const fallback = await managerListen(peer)
  // A join that failed may have stored a loopback address.
  const stored = fallback !== undefined && isLoopbackAddress(peer.stored?.address ?? '') ? undefined : peer.stored?.address
  const last = (await founderAddress(peer)) ?? stored
  throwIfStopping(peer.stopping.signal)
  const widened = widenedListen({ ...peer.options, last }, hostAddresses)
  if (widened !== undefined)
    peer.options.logger.info({ listen: widened }, 'others reach this host by IPv6, so it listens there too')
  peer.pool = await listenOnLastPort((listen) => listenOn(peer, listen), {
    ...peer.options,
    last,
    fallback,
    ...(widened && { listen: widened }),
  })
}

/**
 * For a bootstrap without `listen`, finds this host's address in the join string, so that all initial managers can have the same
 * options. Later starts keep the stored address.
 */
async function founderAddress({ options, plan, seeds }: PeerState): Promise<string | undefined> {
  if (options.expect === undefined || options.listen !== undefined || plan?.invitation?.token.seed === undefined) return undefined
  return namedAddress((await seeds?.list()) ?? [], hostAddresses())
}

/**
 * Where a manager without `listen` listens if it is new, or if its last address is gone: the other managers must be able to dial
 * it. Workers, first peers and managers that have always used loopback open no port to the network.
 */
async function managerListen(peer: PeerState): Promise<string | undefined> {
  const { role, address } = peer.known()
  if (peer.options.listen !== undefined || role !== 'manager') return undefined
  if (peer.plan?.invitation === undefined && (address === '' || isLoopbackAddress(address))) return undefined
  const others = await otherAddresses(peer)
  if (others.length === 0 && peer.seeds === undefined) return undefined
  return await routedListen({ interfaces: hostAddresses(), sourceTo: hostSourceTo, others })
}

/** The addresses of the join string, and those of the other managers. */
async function otherAddresses(peer: PeerState): Promise<readonly string[]> {
  const managers = peer.managerAddresses().flatMap((each) => (each.node === peer.id ? [] : [each.address]))
  return [...((await peer.seeds?.list()) ?? []), ...managers]
}

async function listenOn(peer: PeerState, listen: string): Promise<LinkPool> {
  const { transport } = peer.network
  const { credentials } = peer.ownKeys()
  // A starting or stopping manager cannot look up access keys (`keyDesk`), so it drops unknown callers instead of rejecting them.
  credentials.lacksRecords = () =>
    peer.known().role === 'manager' && (peer.usableManager === undefined || credentials.keyDesk === undefined)
  const host = {
    node: peer.id,
    credentials,
    admit: (identity: Identity, _process: string, version: number, remote: string) => admit(peer, identity, version, remote),
    handlers: peer.handlers,
    onRejected: auditRejections(() => peer.manager),
    onRaftFrame: (from: string, buffer: Uint8Array) => onRaftFrame(peer, from, buffer),
  }
  const { name, role, joining } = peer.known()
  const isRenamed = role === 'worker' && joining !== true && peer.options.isNamed && peer.options.name !== name
  const options = {
    clock: peer.chores,
    random: systemRandom,
    isRenamed,
    isForeign: peer.isForeign,
    ...(transport && { transport }),
  }
  return await openPool(listen, role, host, options)
}

/** Decides whether a node or an access key may open a link to this peer. Returns the error if it may not. */
function admit(peer: PeerState, identity: Identity, version: number, remote: string): SkeinError | undefined {
  if (identity.role === 'key') {
    // A starting manager may not have applied the key's record yet.
    const manager = peer.manager?.keyLinks.holder(identity.key) === undefined ? peer.usableManager : peer.manager
    if (manager !== undefined) return manager.keyLinks.admit(identity.key, remote)
    return new SkeinError('ERR_SKEIN_STOPPED', 'only a running manager takes access keys', { what: 'manager' })
  }
  if (['manager', 'worker', 'newcomer'].includes(identity.role)) peer.loopback.linked(identity.node, remote)
  return peer.manager === undefined ? peer.ownKeys().admit(identity.node) : peer.manager.admit(identity, version)
}

function onRaftFrame(peer: PeerState, from: string, buffer: Uint8Array): void {
  const manager = peer.manager
  const found = manager?.links.unwrap(from, buffer)
  if (manager !== undefined && found !== undefined) manager.raft.receiveWithoutCopy(found.from, found.frame)
}

export async function chooseAddress(peer: PeerState): Promise<void> {
  const {
    seeds,
    clock,
    stopping: { signal },
  } = peer
  // A token with a `seed` is a bootstrap token. The routes to the join string's hosts (`seeds`) decide the address, so give their
  // names time to resolve.
  if (seeds !== undefined && peer.plan?.invitation?.token.seed !== undefined) {
    await awaitNames({ ...peer.options, seeds, bound: peer.thePool().address, interfaces: hostAddresses(), clock, signal })
    throwIfStopping(signal)
  }
  const others = await otherAddresses(peer)
  const hostNetwork = { interfaces: hostAddresses(), sourceTo: hostSourceTo, others, last: peer.stored?.address }
  const address = await advertisedAddress(peer.thePool(), peer.options.advertise, hostNetwork)
  if (peer.options.advertise === undefined && isOnBridge(address, hostNetwork.interfaces))
    peer.options.logger.warn({ address }, "other hosts cannot connect to the address of an engine's bridge; set --advertise")
  if (hostNetwork.last && !hasAddress(hostNetwork.interfaces, hostNetwork.last)) peer.awaitedAddress = hostNetwork.last
  peer.identity.now = { ...peer.known(), address }
}

export function watchAddress(peer: PeerState): void {
  const { advertise, logger } = peer.options
  const { signal } = peer.stopping
  const { address: bound } = peer.thePool()
  const node = peer.id
  const advertised = peer.known().address
  const clock = peer.chores
  const managers = () => peer.managerAddresses()
  const moved = async (address: string): Promise<void> => {
    const saved = peer.identity.keep({ ...peer.known(), address })
    for (const each of [peer.membership, peer.gossip?.ownEndpoints]) each?.moved(address)
    peer.agent?.registerAnew()
    peer.keyWork?.renewControlFile()
    await saved
  }
  const location = { interfaces: hostAddresses, sourceTo: hostSourceTo }
  followAddress({
    node,
    bound,
    advertise,
    advertised,
    awaited: peer.awaitedAddress,
    clock,
    logger,
    signal,
    managers,
    moved,
    ...location,
  })
}

export function startGossip(peer: PeerState): void {
  const pool = peer.thePool()
  const { node, role, epoch, address } = peer.known()
  const managers = (): string[] => peer.managerAddresses().map((each) => each.node)
  peer.gossip = new PeerGossip({ node, role, epoch, address, pool, clock: peer.chores, random: systemRandom, managers })
  peer.gossip.start()
}

export async function startDatagrams(peer: PeerState): Promise<void> {
  if (!peer.options.datagrams) return
  const { node, cluster, epoch } = peer.known()
  const { address } = peer.thePool()
  const own = peer.ownKeys()
  const sealing = { node, cluster, epoch, keyring: () => own.keyring }
  peer.datagrams = await openDatagrams({ ...sealing, address, open: peer.network.datagrams, logger: peer.options.logger })
}

export async function startMembership(peer: PeerState): Promise<void> {
  const { node, name, epoch, address } = peer.known()
  const pool = peer.thePool()
  const own = peer.ownKeys()
  const { logger } = peer.options
  const membership = await PeerMembership.open({
    node,
    epoch,
    address,
    label: { name, host: isLoopbackAddress(address) ? hostId() : undefined },
    pool,
    datagrams: peer.datagrams,
    isForeign: peer.isForeign,
    triage: peer.triage,
    clock: peer.clock,
    random: systemRandom,
    logger,
    file: peer.dir?.members,
    checkDir: () => peer.theDirectory().check(),
  })
  throwIfStopping(peer.stopping.signal)
  peer.membership = membership
  membership.start()
  membership.remove([...own.removed])
  peer.theGossip().networks.followMembers(membership)
  peer.theGossip().endpoints.announcements.follow(node, membership, peer.stopping.signal)
}

/**
 * The timeout of the call that wakes a service scaled to zero. The proxy retries a failed call, and a longer timeout would delay
 * that when the leader has died.
 */
const wakeMs = 2_000

export async function startIngress(peer: PeerState, caller: ControlCaller, keepsContainers: () => boolean): Promise<void> {
  const { cluster, node, name } = peer.known()
  const ingress = new Ingress({
    dir: peer.dir && resolve(peer.dir.path),
    keepsContainers,
    wake: async (service) =>
      void (await caller.call('services.wake', { ref: node, service }, headOf('wake', { deadlineMs: wakeMs }))),
    listed: (service) => peer.theGossip().endpoints.list({ service }),
    identity: { cluster, node, name },
    address: () => peer.known().address,
    accessLogDir: peer.dir && join(peer.dir.tasks, 'access'),
    options: peer.options,
    pool: peer.thePool(),
    membership: requireStarted(peer.membership, 'membership'),
    clock: peer.clock,
    random: systemRandom,
  })
  await ingress.start()
  peer.ingress = ingress
  ingress.remove([...peer.ownKeys().removed])
  peer.theGossip().endpoints.catalog = peer.ingress.catalog
  peer.theGossip().endpoints.clients = peer.ingress.names.clients
}
