/**
 * The base of a simulated cluster: three hosts, their network, virtual time and an event log (`story`). The drill (the chaos
 * test) and the pairwise tests each extend it with their own programs, proxies and checker.
 */

import type { Logger } from '../../../../lib/base/logger.js'
import { reportLossEveryMs } from '../../../../lib/control/manager/members/quorum-loss.js'
import type { UsageSources } from '../../../../lib/features/usage/usage-watch.js'
import type { ProxyRequest, ProxyResponse } from '../../../../lib/protocol/contract/peers/proxy.js'
import type { TaskTraffic } from '../../../../lib/runtime/agent/task-traffic.js'
import type { Assigned } from '../../../../lib/runtime/drivers/driver.js'
import { type HostName, hostNames } from '../steps.js'
import type { Container, Data, Engine } from './engine.js'
import { Host } from './host.js'
import { Network } from './network.js'
import type { Peer } from './peer.js'
import type { Far } from './peer-links.js'
import type { Behaviour, Program } from './programs.js'
import { Time } from './time.js'

/** What the hosts report to a checker. */
export interface SiteObserver {
  /** Called just before a container starts on this data. */
  mounted(engine: Engine, container: Container, data: Data): void
  /** Called whenever a container changes state, or a host is disconnected or reconnected. */
  check(): void
  /** Called with an unexpected error. */
  escaped(error: unknown): void
}

/** The proxy of one start of a peer. */
export interface SiteProxy {
  readonly traffic?: TaskTraffic
  /** Returns undefined for a request that this proxy does not simulate. */
  handle(request: ProxyRequest): ProxyResponse | undefined
}

export interface Pace {
  /** The factor for the time that an engine takes to pull, create, stop and copy. */
  readonly engines: number
  /** An election takes three to six ticks. */
  readonly tickMs: number
}

export abstract class Site {
  readonly time: Time
  readonly pace: Pace
  readonly network: Network<Far>
  readonly hosts: readonly Host[]
  abstract readonly checker: SiteObserver
  readonly story: string[] = []
  /** Every container that has become healthy, in that order. */
  readonly healed: Container[] = []
  /**
   * The names of the files that a test has put in a volume, keyed by the number that represents the volume's content. Later
   * versions of the content inherit them.
   */
  readonly files = new Map<number, readonly string[]>()
  registryOutages = 0
  #serial = 0
  #reachableSinceMs = Number.POSITIVE_INFINITY

  constructor(seed: number, pace: Pace) {
    this.time = new Time(seed)
    this.pace = pace
    this.network = new Network(this.time)
    this.network.observe(() => this.#recordFaults())
    this.hosts = hostNames.map((name) => new Host(this, name))
  }

  abstract programOf(task: Assigned): Program
  abstract behaviourOf(program: Program, host: HostName): Behaviour
  abstract proxyOf(peer: Peer, host: Host): SiteProxy
  /** The load on an autoscaled service. It replaces the metrics that gossip would carry. */
  abstract requestsPerSecond(): number
  /** The outcomes of requests, if the site has visitors. */
  readonly usageSources?: Omit<UsageSources, 'chores'>

  /** Draws the time for a piece of an engine's work. */
  takesMs(least: number, most: number): number {
    return this.time.between(least, most) * this.pace.engines
  }

  /** A logged error fails the run. The one exception is the report of a long time without a leader, if there was a recent fault. */
  loggerOf(host: string): Logger {
    const describe = (fields: object, message: string): string => `${host}: ${message} ${JSON.stringify(fields)}`
    return {
      debug: () => undefined,
      info: () => undefined,
      warn: (fields, message) => this.record(describe(fields, message)),
      error: (fields, message) =>
        /^(this manager has no leader|the quorum is lost)/.test(message) && this.#hadFaultWithin(reportLossEveryMs)
          ? this.record(describe(fields, message))
          : this.checker.escaped(describe(fields, message)),
    }
  }

  /** Each report covers a period without a leader. If all peers ran and were connected throughout, they should have had one. */
  #hadFaultWithin(ms: number): boolean {
    return this.time.nowMs - this.#reachableSinceMs < ms
  }

  #recordFaults(): void {
    const areAllReachable = hostNames.every((name) => !this.network.isCut(name) && this.network.dial(name, name) === 'accepting')
    this.#reachableSinceMs = areAllReachable ? Math.min(this.#reachableSinceMs, this.time.nowMs) : Number.POSITIVE_INFINITY
  }

  record(message: string): void {
    this.story.push(`${(this.time.nowMs / 1_000).toFixed(3).padStart(8)}  ${message}`)
  }

  serial(): number {
    return ++this.#serial
  }

  host(name: HostName): Host {
    return this.hosts[hostNames.indexOf(name)] as Host
  }

  get leader(): Host | undefined {
    const leaders = this.hosts.filter(({ peer }) => peer?.isLeading)
    return leaders.find(({ name }) => !this.network.isCut(name)) ?? leaders[0]
  }

  /** Disconnects the host from the network, and returns the function that reconnects it. */
  cutCable(host: HostName): () => void {
    const repair = this.network.cut(host)
    this.checker.check()
    return () => {
      repair()
      this.checker.check()
    }
  }

  containers(): readonly Container[] {
    return this.hosts.flatMap(({ engine }) => [...engine.containers])
  }

  reachesRegistry(host: string): boolean {
    return this.registryOutages === 0 && !this.network.isCut(host)
  }
}
