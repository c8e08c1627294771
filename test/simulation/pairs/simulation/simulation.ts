/**
 * Holds the state of one case of the pairwise tests (`npm run pairs`). `Site`, from test/simulation/drill, simulates the hosts and their
 * Docker engines in virtual time. This adds the service under test, its HTTP clients (visitors), an operator who issues commands,
 * and the checkers that verify invariants.
 */
import { pause } from '../../../../lib/base/pause.js'
import type { Assigned } from '../../../../lib/runtime/drivers/driver.js'
import { type Container, isRunning } from '../../drill/simulated/engine.js'
import type { Host } from '../../drill/simulated/host.js'
import type { Peer } from '../../drill/simulated/peer.js'
import { type Behaviour, behaviourOf, type Program, tagOf } from '../../drill/simulated/programs.js'
import { Site } from '../../drill/simulated/site.js'
import { Terminal } from '../../drill/simulated/terminal.js'
import { Checkers } from '../checkers/index.js'
import { Ledger } from './ledger.js'
import { Operator } from './operator.js'
import { Outages } from './outages.js'
import { SimulatedProxy } from './proxy.js'
import { Records } from './records.js'
import { Schemas } from './schemas.js'
import { isGood, names, type Setting } from './shapes.js'
import { SimulatedUsage } from './simulated-usage.js'
import { Visitors } from './visitors.js'
import { Workers } from './workers.js'

const checkIntervalMs = 200

export class PairSimulation extends Site {
  readonly setting: Setting
  /** The operator's connection to the cluster. */
  readonly terminal: Terminal = new Terminal(this)
  readonly cluster = this.terminal.cluster
  override readonly usageSources = new SimulatedUsage()
  /** The state of the simulated database migrations. */
  readonly schemas = new Schemas()
  /** What the operator has requested so far. */
  readonly ledger = new Ledger()
  readonly outages: Outages = new Outages(this)
  /** Samples of the leader's store. */
  readonly records: Records = new Records(this)
  readonly checker: Checkers = new Checkers(this)
  readonly operator: Operator = new Operator(this)
  readonly visitors: Visitors = new Visitors(this)
  /** The queue workers that run in the service's containers. */
  readonly workers: Workers = new Workers(this)

  /** `tickMs` is the interval of Raft's ticks. `engines: 0.25` shortens the simulated engines' delays to a quarter. */
  constructor(seed: number, setting: Setting, tickMs: number) {
    super(seed, { engines: 0.25, tickMs })
    this.setting = setting
  }

  /** Describes the simulated program that a task's container runs. */
  programOf({ serviceName = '', spec: { image, namespace } }: Assigned): Program {
    const name = namespace === undefined ? serviceName : `${namespace}/${serviceName}`
    return {
      name,
      role: 'app',
      version: tagOf(image),
      settings: '',
      ...(image?.includes('image-volume') && { volumePath: '/data' }),
    }
  }

  /**
   * Decides what a starting container does, and after how long. Its image tag, such as `v2-good` or `v3-crashing`, selects that.
   */
  behaviourOf(program: Program): Behaviour {
    if (program.name === names.service && !isGood(program.version)) this.ledger.brokenStartMs = this.time.nowMs
    const { afterMs, outcome } = behaviourOf(program, this.time)
    return this.schemas.behaviourOf(program) ?? { afterMs: afterMs * this.pace.engines, outcome }
  }

  proxyOf(peer: Peer, host: Host): SimulatedProxy {
    return new SimulatedProxy(this, peer, host)
  }

  requestsPerSecond(): number {
    return this.visitors.perSecond
  }

  /** The running containers of a service, by slot. */
  running(name: string = names.service): readonly Container[] {
    return this.containers()
      .filter((each) => each.program.name === name && isRunning(each))
      .sort((a, b) => a.slot - b.slot)
  }

  /** The ready containers of good, promoted versions. */
  serving(): readonly Container[] {
    return this.running().filter(
      ({ state, isUnready, program: { version } }) =>
        state === 'healthy' && !isUnready && isGood(version) && !this.ledger.unpromoted.has(version),
    )
  }

  hostOf(container: Container): string {
    return this.hosts.find(({ engine }) => engine.containers.has(container))?.name ?? ''
  }

  /**
   * The hosts that have had a task or data of a service since `sinceMs`.
   * @param about The service's name prefix, or undefined for the service under test.
   */
  hostsOf(about: string | undefined, sinceMs: number): readonly string[] {
    return [...this.records.hostsOf(about ?? names.service, sinceMs), ...(about === undefined ? this.checker.data.hosts() : [])]
  }

  /** The host of the service's first container. */
  get firstHost(): Host {
    const [first] = this.running()
    return (
      this.hosts.find(({ engine }) => (first ? engine.containers.has(first) : engine.data.has(names.volume))) ?? this.host('h1')
    )
  }

  sleep(ms: number): Promise<void> {
    return pause(this.time.clock, ms)
  }

  /** Polls the condition for up to `ms`, and returns whether it held. A timeout does not by itself fail the case. */
  async within(ms: number, holds: () => boolean | Promise<boolean>): Promise<boolean> {
    for (const endMs = this.time.nowMs + ms; !(await holds()); await this.sleep(checkIntervalMs))
      if (this.time.nowMs >= endMs) return false
    return true
  }
}
