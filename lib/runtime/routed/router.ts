/**
 * The reconcile loop for routed networks, on which containers reach each other across nodes over WireGuard. On each node, it
 * keeps the device, routes and rules equal to the leader's plan, sends keepalives, and reports to the leader whenever the node's
 * state differs from what the leader has recorded.
 */

import { isDeepStrictEqual } from 'node:util'
import { abortable } from '../../base/async/abort.js'
import { messageOf } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { probeAddressOf } from '../../model/routed/network.js'
import type { PlannedPeer, RoutedPlan } from '../../model/routed/plan.js'
import type { NetworkRef } from '../../model/traffic/network.js'
import { subnetOf, subnetsOverlap } from '../../model/traffic/subnet.js'
import type { PreparedRoutes } from '../drivers/container-routes.js'
import type { HostNetworkSurvey, RoutedDeps } from './deps.js'
import { publicKeyOf, WireGuardDevice } from './device.js'
import { EndpointResolver } from './endpoints.js'
import { clashesOf, ownsAddress, reportOf } from './report.js'
import { SizeProbe } from './size-probe.js'
import { keepaliveEveryMs, removalsOf, silentMs, WireGuardPeers } from './tunnels.js'

/** Rules that a reload of the host's firewall has removed are back within this time. */
const repairEveryMs = 4_000
/** The time between readings of WireGuard's counters while a container waits for them. */
const pollMs = 200
/** Without a leader nobody records a broken tunnel. A container then starts after this time. */
const connectMaxMs = silentMs + 5_000
/** A new route or engine network that clashes is reported within this time. Each task is also checked before it is created. */
const surveyEveryMs = 10_000
const probeEveryMs = 3_000

export class RouteReconciler {
  readonly #deps: RoutedDeps
  readonly #device: WireGuardDevice
  /** Tracks from WireGuard's byte counters which nodes are reachable. A node is silent after `silentMs` without a packet. */
  readonly #tunnels = new WireGuardPeers()
  readonly #probe: SizeProbe
  readonly #endpoints = new EndpointResolver()
  readonly #stopping = new AbortController()
  #plan: RoutedPlan = { revision: 0, networks: [], peers: [] }
  /** The plan comes from the leader, and not from the disk. */
  #isPlanFromLeader = false
  #loop: Promise<void> | undefined
  #pause = new AbortController()
  /** Resolves at the end of the next round to begin. */
  #nextRound = Promise.withResolvers<void>()
  #repairAtMs = 0
  #keepaliveAtMs = 0
  #probeAtMs = 0
  #port: number | undefined
  /** Why the last round failed, or '' if it succeeded. */
  #blocker = ''
  #survey: { readonly plan: RoutedPlan; readonly atMs: number; readonly host: HostNetworkSurvey | undefined } | undefined
  #reporting: Promise<void> | undefined
  #waitingContainers = 0

  constructor(deps: RoutedDeps) {
    this.#deps = deps
    this.#device = new WireGuardDevice(deps)
    this.#probe = new SizeProbe(deps.node)
  }

  follow(plan: RoutedPlan, source: 'stored' | 'current'): void {
    this.#plan = plan
    this.#isPlanFromLeader = source === 'current'
    this.#repairSoon()
    this.#loop ??= this.#run()
  }

  /**
   * Checks that a task's routed networks work on this node, and throws if not. Call the result's `connect` before the container
   * starts.
   */
  async prepare(networks: readonly NetworkRef[], signal: AbortSignal): Promise<PreparedRoutes> {
    const sinceMs = this.#deps.clock.now()
    this.#pause.abort()
    const [host] = await Promise.all([this.#deps.survey(signal), this.#afterRound(signal)])
    // The networks whose subnets overlap an address range that the host already uses.
    const clashes = clashesOf(this.#plan, host)
    for (const { id, name, routed } of networks) {
      const disowned = routed && !ownsAddress(this.#plan, routed.address) && `${routed.address} no longer belongs to this node`
      const reason = host.obstacle || this.#blocker || clashes.find(({ network }) => network === id)?.why || disowned
      if (routed && reason) throw new Error(`the routed network ${name} is unavailable: ${reason}`)
    }
    return { connect: (starting) => this.#connect(networks, sinceMs, starting) }
  }

  async stop(device: 'remove' | 'keep-if-used'): Promise<void> {
    this.#stopping.abort()
    this.#pause.abort()
    await this.#loop
    await this.#reporting
    this.#probe.close()
    if (device === 'keep-if-used' && (await this.#device.isUsed().catch(() => false))) this.#device.release()
    else await this.#device.remove()
  }

  /**
   * Waits until each other node on these networks has either sent a packet, or is recorded as unreachable. A container that
   * started sooner could fail, or pass its update's monitoring, before the leader knows that it is cut off.
   */
  async #connect(networks: readonly NetworkRef[], sinceMs: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps
    const subnets = networks.flatMap(({ routed }) => (routed ? subnetOf(routed.subnet) : []))
    // `isReady` means that the node is in contact with the leader. Its `blocks` are its parts of the networks' subnets.
    const isUndecided = (peer: PlannedPeer): boolean =>
      peer.isReady &&
      peer.blocks.some((block) => subnets.some((subnet) => subnetsOverlap(subnetOf(block), subnet))) &&
      !this.#tunnels.wasHeardSince(peer, sinceMs) &&
      !this.#plan.recorded?.unreachable.includes(peer.node)
    const untilMs = clock.now() + connectMaxMs
    this.#waitingContainers++
    try {
      // The container's bridges may be new.
      this.#repairSoon()
      do await this.#afterRound(signal)
      while (this.#plan.peers.some(isUndecided) && clock.now() < untilMs && !this.#stopping.signal.aborted)
    } finally {
      this.#waitingContainers--
    }
  }

  #repairSoon(): void {
    this.#repairAtMs = 0
    this.#pause.abort()
  }

  #afterRound(signal: AbortSignal): Promise<void> {
    return abortable(this.#nextRound.promise, signal, 'routes')
  }

  async #run(): Promise<void> {
    while (!this.#stopping.signal.aborted) {
      const round = this.#nextRound
      this.#nextRound = Promise.withResolvers<void>()
      this.#pause = new AbortController()
      await this.#round()
      round.resolve()
      const idleMs = Math.max(pollMs, this.#keepaliveAtMs - this.#deps.clock.now())
      await pause(this.#deps.clock, this.#waitingContainers > 0 ? pollMs : idleMs, this.#pause.signal)
    }
    this.#nextRound.resolve()
  }

  /** Never rejects. */
  async #round(): Promise<void> {
    const { logger } = this.#deps
    const [plan, isFromLeader] = [this.#plan, this.#isPlanFromLeader]
    // Retry once with a full repair, so that a device that has just vanished is created again before a failure is reported.
    const blocker = await this.#apply(plan, isFromLeader)
      .catch(() => this.#apply(plan, isFromLeader, { repairs: true }))
      .then(() => '', messageOf)
    if (blocker !== '' && blocker !== this.#blocker) logger.warn({ why: blocker }, 'this node cannot use routed networks')
    this.#blocker = blocker
    if (!isFromLeader) return
    // A slow engine or a missing leader must not delay the keepalives.
    this.#reporting ??= this.#report(plan, blocker)
      .catch((error: unknown) => logger.debug({ why: messageOf(error) }, 'could not report on the routed networks'))
      .finally(() => {
        this.#reporting = undefined
      })
  }

  async #apply(plan: RoutedPlan, isFromLeader: boolean, { repairs = this.#blocker !== '' } = {}): Promise<void> {
    const { clock } = this.#deps
    const isRepairDue = repairs || clock.now() >= this.#repairAtMs
    const isKeepaliveDue = isRepairDue || clock.now() >= this.#keepaliveAtMs
    if (isRepairDue) this.#repairAtMs = clock.now() + repairEveryMs
    if (isKeepaliveDue) this.#keepaliveAtMs = clock.now() + keepaliveEveryMs
    if (plan.networks.length === 0) return await this.#device.remove()
    try {
      if (isRepairDue) await this.#device.ensure(plan)
    } catch (error) {
      // A removed node must lose its access even while the rules cannot be repaired.
      if (this.#device.exists) await this.#device.set(removalsOf(plan.peers, await this.#device.read()))
      throw error
    }
    // A cloned VM boots with its original's key and plan, but without containers. It must not take the original's sessions.
    if (!isFromLeader && !(await this.#device.isUsed())) return
    const state = await this.#device.read()
    this.#port = state.port
    this.#tunnels.sample(plan.peers, state, clock.now(), plan.recorded?.unreachable ?? [])
    const endpointOf = (peer: PlannedPeer) => this.#endpoints.of(peer, this.#tunnels.isSilent(peer))
    const peers = plan.peers.map((peer) =>
      plan.probesSizes ? { ...peer, blocks: [...peer.blocks, `${probeAddressOf(peer.node)}/32`] } : peer,
    )
    if (isKeepaliveDue) await this.#device.set(this.#tunnels.update(peers, state, endpointOf))
    if (clock.now() < this.#probeAtMs) return
    this.#probeAtMs = clock.now() + probeEveryMs
    this.#probe.round(plan)
  }

  async #report(plan: RoutedPlan, obstacle: string): Promise<void> {
    const { clock, survey, privateKey, preferredPort } = this.#deps
    const { signal } = this.#stopping
    // A new revision means that addresses were withdrawn from some node. To confirm it, this node needs a fresh survey of its
    // containers' addresses.
    const isUnconfirmed = plan.revision !== plan.recorded?.confirmed
    if (this.#survey?.plan !== plan || isUnconfirmed || clock.now() >= this.#survey.atMs + surveyEveryMs)
      this.#survey = { plan, atMs: clock.now(), host: await survey(signal).catch(() => undefined) }
    const status = {
      publicKey: publicKeyOf(await privateKey()),
      port: this.#port || preferredPort(),
      obstacle,
      unreachable: plan.peers.filter((peer) => this.#tunnels.isSilent(peer)).map(({ node }) => node),
      narrow: this.#probe.narrow,
      // A device that does not exist has no stale routes.
      matchesPlan: obstacle === '' || !this.#device.exists,
    }
    const report = reportOf(plan, status, this.#survey.host)
    if (!isDeepStrictEqual(report, this.#plan.recorded)) await this.#deps.report(report, signal)
  }
}
