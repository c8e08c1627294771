/**
 * Brings a new node into its cluster. With the `expect` option and a bootstrap token, it first tries to bootstrap (found) the
 * cluster together with the other initial managers, the founders. Otherwise, or if the cluster already exists, it asks a manager
 * to admit it.
 */
import type { Clock } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { isLoopbackAddress } from '../../base/host-port.js'
import type { Logger } from '../../base/logger.js'
import type { Random } from '../../base/random.js'
import { joinCluster } from '../../control/client/connection/join-requests.js'
import { type HostLookup, SeedResolver } from '../../control/client/connection/seeds.js'
import type { FoundingRecords } from '../../control/manager/options.js'
import type { Availability } from '../../model/nodes/node.js'
import type { TcpTriage } from '../../overlay/swim/index.js'
import type { LinkPool, Transport } from '../../overlay/transport/index.js'
import { expiryOf, type ParsedJoinString, trustOf, trustOfToken } from '../../protocol/security/index.js'
import type { StoredIdentity } from '../directory/state-dir.js'
import { Bootstrap, type BootstrapEnd, bootstrapCredentials, handleLateMeet } from '../founding/bootstrap.js'
import { type InitialClusterState, type MeetResponse, readDecided } from '../founding/founding-messages.js'
import type { OwnKeys } from '../keys/own-keys.js'
import { rejectLoneInMemory } from './lone-bootstrap.js'
import type { StartupWatch } from './startup-watch.js'

export interface ClusterJoinDeps {
  readonly invitation: ParsedJoinString
  /** The number of founders if no cluster exists yet; undefined to join only. */
  readonly expect: number | undefined
  readonly identity: StoredIdentity
  readonly availability: Availability
  readonly labels: Readonly<Record<string, string>>
  /** True for a peer without a directory. */
  readonly isEphemeral: boolean
  readonly own: OwnKeys
  readonly pool: LinkPool
  readonly transport: Transport | undefined
  readonly lookup: HostLookup
  /** Tests with a plain TCP connection whether an address accepts connections. */
  readonly triage: TcpTriage
  readonly startupWatch: StartupWatch
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly signal: AbortSignal
}

/** Joins or bootstraps a cluster, and responds to other founders during and after the bootstrap. */
export class ClusterJoin {
  #bootstrap: Bootstrap | undefined

  /** Handles `join.meet`, the call by which founders discover each other and agree on the cluster's initial state. */
  async handleRequest(question: unknown, own: OwnKeys): Promise<MeetResponse> {
    return this.#bootstrap === undefined
      ? handleLateMeet(question, savedInitialState(own))
      : await this.#bootstrap.handleRequest(question)
  }

  /**
   * Resolves with this peer's new identity. By then `deps.own` holds the cluster's certificate and trust data.
   * @throws {SkeinError} as `joinCluster`
   */
  async enter(deps: ClusterJoinDeps): Promise<StoredIdentity> {
    const { identity, own } = deps
    const end = await this.#runBootstrap(deps)
    // 'decided' means that the founders agreed on an initial state, `beginning`. If that state does not list this peer, or the
    // cluster already existed, join like any other node.
    if (end?.type !== 'decided') return await join(deps, end?.addresses ?? [])
    const { cluster, dataKey, access, members } = end.beginning
    const mine = members.find(({ id }) => id === identity.node)
    const addresses = members.map(({ address }) => address)
    if (mine === undefined) return await join(deps, addresses)
    await own.began(mine.certificate, trustOf(cluster, access), dataKey, access)
    const { joining: _, ...rest } = identity
    const managers = members.map(({ id, address }) => ({ node: id, address }))
    // Adopt the name too: the initial state may contain the name that this peer had before a restart.
    return { ...rest, name: mine.name, cluster, role: 'manager', raftId: mine.raftId, founding: true, managers }
  }

  /** Takes part in the bootstrap. Resolves with undefined if the options only allow joining. */
  async #runBootstrap(deps: ClusterJoinDeps): Promise<BootstrapEnd | undefined> {
    const { invitation, expect, identity, own, clock, random, logger, signal, startupWatch, availability, labels, isEphemeral } =
      deps
    const { token, addresses } = invitation
    // Only a bootstrap token has a seed, from which all founders derive the same root CA.
    const { seed } = token
    if (seed === undefined || expect === undefined) return undefined
    const { node: id, name, address } = identity
    const founding = { ...token, seed }
    const before = own.credentials.state
    const bootstrap = new Bootstrap({
      token: founding,
      expect,
      self: { id, name, address, availability, labels, ...(isEphemeral && { isEphemeral }), publicKey: own.keys.publicKey },
      seeds: new SeedResolver(addresses, deps.lookup, clock),
      memory: own.meeting,
      save: (memory) => own.keepMeeting(memory),
      transport: deps.transport,
      triage: deps.triage,
      clock,
      random,
      logger,
      signal,
    })
    this.#bootstrap = bootstrap
    own.credentials.replace(bootstrapCredentials(founding, id, own.keys, clock.wallMs()))
    // Runs Paxos with the other founders until they agree, or find an existing cluster.
    const ended = bootstrap.hold()
    try {
      await startupWatch.waitFor(
        `${expect} peers have bootstrapped the cluster`,
        ended.then(() => undefined),
        () => bootstrap.progress,
      )
      const end = await ended
      if (end.type === 'decided' && end.beginning.members.some((each) => each.id === id)) {
        if (expect === 1 && isEphemeral) rejectLoneInMemory(labels)
        warnOfBootstrap(logger, bootstrap.skipped, expiryOf(seed))
      }
      // A majority can bootstrap without the peers that it cannot dial.
      const { wrongAddresses } = bootstrap
      if (wrongAddresses !== undefined) logger.warn({}, `some managers cannot be reached: ${wrongAddresses}`)
      return end
    } finally {
      this.#bootstrap = undefined
      own.credentials.replace(before)
    }
  }
}

/**
 * A peer without stored state cannot distinguish a first deploy from a cluster that is unreachable or gone, so it warns the
 * operator.
 */
function warnOfBootstrap(logger: Logger, skipped: readonly string[], expiryMs: number): void {
  const where = skipped.length === 0 ? '' : ` (skipped: ${skipped.join(', ')})`
  const advice = Number.isFinite(expiryMs)
    ? `this token can do that until ${new Date(expiryMs).toISOString()}`
    : 'this token never expires, so in production, remove expect after the first deploy'
  logger.warn({ skipped }, `bootstrapping a new, empty cluster because none was found${where}; ${advice}`)
}

const withoutExpectAdvice =
  'found no cluster to join. If it still runs, check the network and the join addresses. If this is the first deploy, or all managers and their directories are gone, bootstrap with expect or restore a backup'

/** The records that the first leader writes. Every founder can compute them. */
export function foundingRecordsOf(
  own: OwnKeys,
  { node: id, raftId, founding, name, address }: StoredIdentity,
  { availability, labels, isEphemeral }: Pick<ClusterJoinDeps, 'availability' | 'labels' | 'isEphemeral'>,
): FoundingRecords | undefined {
  const { certificate, founding: access } = own
  if (founding !== true || access === undefined || certificate === undefined || raftId === undefined) return undefined
  const alone = { id, raftId, certificate, name, address, availability, labels, ...(isEphemeral && { isEphemeral }) }
  const members = savedInitialState(own)?.members ?? [alone]
  return { access, members }
}

/** The agreed initial state, if any. `meeting` is the Paxos state that is saved with the keys. */
function savedInitialState({ meeting }: OwnKeys): InitialClusterState | undefined {
  return meeting && readDecided(meeting)
}

/** @param met addresses learned during the founding; the join string may contain only this peer's own address */
async function join(
  { invitation, identity, own, pool, lookup, clock, random, logger, signal, availability, labels, isEphemeral }: ClusterJoinDeps,
  met: readonly string[],
) {
  const { token, addresses } = invitation
  const { role, root, secret } = token
  const { node: id, name, address } = identity
  own.credentials.replace({ own: undefined, trust: trustOfToken(token) })
  const withAdvice = (text: string): string => [text, noClusterAdvice(invitation, clock.wallMs()) ?? []].flat().join('. ')
  const response = await joinCluster({
    pool,
    addresses: new SeedResolver([...new Set([...addresses, ...met])], lookup, clock),
    clock,
    random,
    signal,
    waits: (why, error) => logger.warn({ why }, `not admitted yet, retrying: ${foundNoCluster(error) ? withAdvice(why) : why}`),
    keys: own.keys,
    root,
    request: { id, role, secret, name, address, availability, labels, ...(isEphemeral && { isEphemeral }) },
  }).catch((error: unknown) => {
    if (!foundNoCluster(error)) throw error
    const message = withAdvice(error.message)
    if (message !== error.message) throw new SkeinError(error.code, message, error.detail, { cause: error })
    if (token.seed !== undefined) logger.error({ addresses }, withoutExpectAdvice)
    throw error
  })
  await own.certified(own.keys, response)
  const { joining: _, raftId: __, ...rest } = identity
  return {
    ...rest,
    cluster: response.trust.cluster,
    name: response.name,
    role: response.role,
    managers: response.managers.map(({ node, address }) => ({ node, address })),
    ...(response.raftId !== undefined && { raftId: response.raftId }),
  }
}

/** A peer without a certificate is itself still looking for the cluster. */
function foundNoCluster(error: unknown): error is SkeinError {
  const isNewcomer = isSkeinError(error, 'ERR_SKEIN_BAD_CERTIFICATE') && error.detail.reason === 'missing'
  return isNewcomer || isSkeinError(error, 'ERR_SKEIN_UNREACHABLE')
}

/** What to add to the failure of a join that no manager has responded to. Undefined if there is nothing to add. */
function noClusterAdvice({ token, addresses }: ParsedJoinString, nowMs: number): string | undefined {
  if (token.seed === undefined)
    return addresses.every(isLoopbackAddress)
      ? 'This join string has only loopback addresses. If its cluster runs on another host, set listen there, for example to 0.0.0.0:7470, and invite again'
      : undefined
  const expiryMs = expiryOf(token.seed)
  if (nowMs < expiryMs) return undefined
  return `No cluster was found, and this bootstrap token expired at ${new Date(expiryMs).toISOString()}, so it can only join. If the cluster still runs, check the network and the join addresses. To create a new, empty cluster, get a new token: skein token new`
}
