/**
 * Start-up steps that load a peer's identity and keys, join or bootstrap its cluster, and keep its certificate valid.
 * `plan.invitation` is the join string of a peer that has yet to join. `plan.doubtful` is a restarting peer's join token whose
 * root CA its directory does not know.
 */

import { isSkeinError, type SkeinError } from '../../base/errors.js'
import { systemLookup, systemRandom } from '../../base/system.js'
import type { ManagerSelector } from '../../control/client/connection/manager-selector.js'
import { SeedResolver } from '../../control/client/connection/seeds.js'
import type { RenewResponse } from '../../protocol/contract/peers/join.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'
import { type JoinToken, type KeyPair, KeyStore, parseJoinString } from '../../protocol/security/index.js'
import { removeOnDiskControlFile } from '../directory/control-file-location.js'
import { nextEpoch, readIdentity } from '../directory/state-dir.js'
import { type JoinWatchDeps, warnOfIgnoredJoin, watchForDuplicates } from '../joining/join-watch.js'
import { checkBootstrapWithoutJoin } from '../joining/lone-bootstrap.js'
import { ManagerRediscovery } from '../joining/rediscover-managers.js'
import { planPeer } from '../joining/startup-plan.js'
import type { StartupWatch } from '../joining/startup-watch.js'
import { checkSameCluster, rejectStandalone } from '../joining/verify-cluster.js'
import { isFinalRejection, renewWithToken } from '../keys/expired-worker.js'
import { KeyMaintenance } from '../keys/key-maintenance.js'
import { OwnKeys } from '../keys/own-keys.js'
import { resolveJoinOption, resolvePassphraseOption } from '../options.js'
import { throwIfStopping } from '../parts.js'
import type { PeerState } from './peer-state.js'

/** Determines this peer's identity and keys. */
export async function loadIdentity(peer: PeerState): Promise<void> {
  const stored = peer.dir === undefined ? undefined : await readIdentity(peer.dir)
  peer.stored = stored
  const { dir, join, name, isNamed, passphrase } = peer.options
  const store = dir === undefined ? undefined : new KeyStore(dir)
  const { signal } = peer.stopping
  // The app's callbacks may be slow, so a stop aborts them: afterwards another peer may own the directory.
  const secret = await resolvePassphraseOption(passphrase, signal)
  const keys = await store?.read(secret)
  // A passphrase was given for keys that are not yet encrypted.
  if (secret !== undefined && store?.seals === false) await store.setPassphrase(secret)
  if (secret !== undefined && dir !== undefined) await removeOnDiskControlFile({ path: dir })
  const joinString = await resolveJoinOption(join, stored !== undefined, signal)
  const input = joinString === undefined ? undefined : parseJoinString(joinString)
  peer.token = input?.token
  peer.seeds = input && new SeedResolver(input.addresses, systemLookup, peer.clock)
  const [nowMs, random] = [peer.clock.wallMs(), systemRandom]
  const plan = await planPeer({ dir, name, isNamed, joinString, stored, keys, nowMs, random })
  if (stored === undefined && joinString === undefined) checkBootstrapWithoutJoin(peer.options)
  if (plan.doubtful !== undefined)
    rejectStandalone({ dir, stored: plan.identity, token: plan.doubtful, expect: peer.options.expect })
  peer.identity.now = { ...plan.identity, epoch: nextEpoch(stored?.epoch, peer.clock.wallMs()) }
  peer.keys = new OwnKeys(plan.keys, store, peer.clock)
  throwIfStopping(peer.stopping.signal)
  // Save the keys before any other peer sees them, so that a restart after a crash uses the same key.
  await peer.keys.save()
  peer.plan = { invitation: plan.invitation, doubtful: plan.doubtful }
}

/** Fails the start if the peers at a doubtful join string's addresses belong to another cluster. */
export async function verifyCluster(peer: PeerState): Promise<void> {
  const [token, seeds] = [peer.plan?.doubtful, peer.seeds]
  if (token === undefined || seeds === undefined) return
  const { dir } = peer.options
  const { cluster } = peer.known()
  const { transport } = peer.network
  const { signal } = peer.stopping
  await checkSameCluster({ dir, cluster, token, seeds, transport, clock: peer.clock, random: systemRandom, signal })
}

export async function enterCluster(peer: PeerState): Promise<void> {
  const invitation = peer.plan?.invitation
  if (invitation === undefined) return
  await peer.identity.save() // persist the node id first, so that a retry after a crash joins as the same node
  const { expect, availability, labels, logger } = peer.options
  peer.identity.now = await peer.clusterJoin.enter({
    invitation,
    expect,
    identity: peer.known(),
    availability,
    labels,
    isEphemeral: peer.dir === undefined,
    own: peer.ownKeys(),
    pool: peer.thePool(),
    transport: peer.network.transport,
    lookup: systemLookup,
    triage: peer.triage,
    startupWatch: peer.startupWatch as StartupWatch,
    clock: peer.clock,
    random: systemRandom,
    logger,
    signal: peer.stopping.signal,
  })
}

/**
 * Starts the background checks for a join string of another cluster, and for duplicates: a second cluster or a clone of this
 * manager at the join addresses.
 */
export async function startJoinWatch(peer: PeerState): Promise<void> {
  const { token, seeds, duplicates, clock, options } = peer
  if (token === undefined || seeds === undefined) return
  const deps: JoinWatchDeps = {
    dir: options.dir,
    token,
    seeds,
    credentials: peer.ownKeys().credentials,
    pool: peer.thePool(),
    duplicates,
    transport: peer.network.transport,
    clock,
    random: systemRandom,
    logger: options.logger,
    signal: peer.stopping.signal,
    self: () => peer.known(),
    manager: () => peer.usableManager,
  }
  if (peer.plan?.doubtful !== undefined) void warnOfIgnoredJoin(deps)
  const probed = new Promise<void>((resolve) => void watchForDuplicates(deps, resolve).then(resolve))
  // This directory was probably copied into an image. Wait for the first search for duplicates, because one passed readiness
  // check would let the deploy continue.
  if (peer.plan?.doubtful !== undefined && peer.known().standalone === true) await probed
}

/** Starts the check that finds the managers again after all of them have changed their addresses. */
export function startRediscovery(peer: PeerState): void {
  const seeds = peer.seeds
  const pool = peer.thePool()
  const clock = peer.clock
  const [manager, managers] = [() => peer.manager, () => peer.managerAddresses()]
  const onManagers = (latest: readonly ManagerAddress[]): void => peer.identity.saveManagers(latest)
  const onRejected = (error: SkeinError): void => peer.startupWatch?.fail(error)
  peer.rediscovery = new ManagerRediscovery({
    node: peer.id,
    address: () => peer.known().address,
    seeds,
    pool,
    clock,
    manager,
    managers,
    onManagers,
    onRejected,
  })
  peer.rediscovery.start()
}

/** A rejection fails the start of a peer whose certificate has expired. A running peer keeps its tasks, unless its node was removed. */
async function renewExpired(peer: PeerState, token: JoinToken, keys: KeyPair): Promise<RenewResponse> {
  const addresses = [
    ...new Set([...((await peer.seeds?.list()) ?? []), ...peer.managerAddresses().map(({ address }) => address)]),
  ]
  const self = peer.known()
  const { transport } = peer.network
  const { signal } = peer.stopping
  const { certificate, credentials } = peer.ownKeys()
  try {
    return await renewWithToken({
      self,
      keys,
      certificate,
      replaceKey: () => peer.keyWork?.renew(),
      token,
      addresses,
      transport,
      clock: peer.clock,
      random: systemRandom,
      signal,
    })
  } catch (error) {
    const hasExpired = peer.clock.wallMs() > (credentials.certificate?.notAfterMs ?? 0)
    const isFatal =
      peer.usableSinceMs === undefined && hasExpired ? isFinalRejection(error) : isSkeinError(error, 'ERR_SKEIN_REMOVED')
    if (isFatal) peer.startupWatch?.fail(error)
    throw error
  }
}

/** Starts following the cluster's root CAs and removed nodes, and sets up certificate renewal. */
export function startKeyMaintenance(peer: PeerState, choice: ManagerSelector): void {
  const { token, dir } = peer
  const work = new KeyMaintenance({
    own: peer.ownKeys(),
    pool: peer.thePool(),
    dir,
    clock: peer.chores,
    random: systemRandom,
    logger: peer.options.logger,
    signal: peer.stopping.signal,
    self: () => peer.known(),
    manager: () => peer.manager,
    managers: () => peer.managerAddresses(),
    managerLink: (deadlineMs) => choice.link(deadlineMs, undefined),
    removed: (nodes) => {
      for (const each of [peer.membership, peer.gossip?.networks, peer.ingress]) each?.remove(nodes)
      for (const each of [peer.gossip?.endpoints.announcements, peer.eventSources]) each?.remove(nodes)
    },
    renewWithToken: token && dir && ((keys) => renewExpired(peer, token, keys)),
    renewed: async (keys, response) => await peer.roles?.renewed(keys, response),
  })
  work.start()
  peer.keyWork = work
}
