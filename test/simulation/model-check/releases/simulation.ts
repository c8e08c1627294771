/**
 * The world of one history: a real manager and agent on a simulated host, and the programs of the stack. It records what a user
 * could see, and knows nothing of the oracle's predictions.
 */
import { messageOf, SkeinError } from '../../../../lib/base/errors.js'
import { pause } from '../../../../lib/base/pause.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'
import type { Assigned } from '../../../../lib/runtime/drivers/driver.js'
import { clusterOver } from '../../../support/cluster-over.js'
import { ServedSite } from '../../../support/served-site.js'
import type { Container } from '../../drill/simulated/engine.js'
import { digestOf } from '../../drill/simulated/engine-store.js'
import type { Host } from '../../drill/simulated/host.js'
import type { Peer } from '../../drill/simulated/peer.js'
import { type Behaviour, type Program, tagOf } from '../../drill/simulated/programs.js'
import { Site, type SiteObserver } from '../../drill/simulated/site.js'
import { Terminal } from '../../drill/simulated/terminal.js'
import { SimulatedProxy } from '../../pairs/simulation/proxy.js'
import { crashes, schemaOf } from './oracle.js'
import { host, paths, stack } from './shop.js'

export const properties = {
  code: 'The predicted version serves, without a gap, and the scheduled job runs the predicted version.',
  schema: 'No code starts before its migration, and the schema is the predicted one.',
  runs: 'Each migration and the seed have run as often as predicted.',
  password: 'The app has the predicted password.',
  access: 'A protected path is never open.',
  outcome: 'The call, the history and `follow` report the predicted outcome.',
  confirmation: 'A rollback with the version of a stale plan is refused.',
  ending: 'Every call ends, the stack settles, and nothing throws or logs an error.',
}

export interface Violation {
  readonly property: keyof typeof properties
  readonly text: string
}

/** A build ends at once, with the digest that the simulated registry has under its tag. */
function withFakeBuilds(caller: ControlCaller): ControlCaller {
  let image = ''
  const call: ControlCaller['call'] = async (method, params, head) => {
    if (!method.startsWith('builds.')) return await caller.call(method, params, head)
    if (method === 'builds.start') image = (params as { settings: { image: string } }).settings.image
    return (
      method === 'builds.read'
        ? { lines: [], next: 0, end: { digest: digestOf(image) } }
        : { build: 'b', node: 'n', nodeName: 'h1' }
    ) as never
  }
  return { call, stream: (...args) => caller.stream(...args) } as ControlCaller
}

export class ReleaseSimulation extends Site {
  readonly terminal = new Terminal(this)
  readonly cluster = clusterOver(withFakeBuilds(this.terminal.caller), this.time.clock)
  readonly machine = this.host('h1')
  readonly violated = Promise.withResolvers<Violation>()
  readonly checker: SiteObserver = {
    mounted: () => undefined,
    check: () => this.#noteContainers(),
    escaped: (error) => this.finds('ending', error instanceof Error ? String(error.stack) : messageOf(error)),
  }
  schema = 0
  /** The schemas whose migration fails. */
  readonly broken = new Set<number>()
  readonly runs = new Map<string, number>()
  /** Long enough for a disturbance, where one is due. */
  migrationMs = 50
  /** The version of each run of the scheduled job. */
  readonly reports: string[] = []
  /** The paths that have been served without an access rule since this was cleared. */
  readonly opened = new Set<string>()
  /** Whether `web` has been without a healthy container since this was reset. */
  wasDown = false
  changedAtMs = 0
  #site: ServedSite | undefined

  constructor() {
    super(1, { engines: 0.02, tickMs: 5_000 })
  }

  finds(property: Violation['property'], text: string): void {
    this.violated.resolve({ property, text })
  }

  /** `settings` is the password. */
  programOf({ serviceName = '', spec, secrets }: Assigned): Program {
    const role = /migrate$|pre-deploy$/.test(serviceName) ? 'migration' : 'app'
    const settings = [...secrets.values()].map((data) => Buffer.from(data).toString()).join()
    return { name: serviceName.replace(`${stack}_`, ''), role, version: tagOf(spec.image), settings }
  }

  /** Called once for each start of a container. */
  behaviourOf({ name, role, version }: Program): Behaviour {
    const schema = schemaOf(version)
    const completes = (label: string, afterMs: number, work: () => boolean): Behaviour => {
      this.runs.set(label, (this.runs.get(label) ?? 0) + 1)
      return { afterMs, outcome: 'completes', work }
    }
    if (name === 'seed') return completes(name, 50, () => true)
    if (role === 'migration') return completes(`migrate ${schema}`, this.migrationMs, () => this.#migrate(schema))
    if ((name === 'web' || name === 'report') && this.schema < schema)
      this.finds('schema', `${name} starts before its migration has succeeded`)
    if (name !== 'report') return { afterMs: 20, outcome: crashes(version) ? 'crashes' : 'serves' }
    this.reports.push(version)
    return { afterMs: 20, outcome: 'completes', work: () => true }
  }

  proxyOf(peer: Peer, machine: Host): SimulatedProxy {
    return new SimulatedProxy(this, peer, machine)
  }

  requestsPerSecond(): number {
    return 0
  }

  get serving(): readonly Container[] {
    return this.containers().filter(({ program, state }) => program.name === 'web' && state === 'healthy')
  }

  get isMigrating(): boolean {
    return this.containers().some(({ program, state }) => program.role === 'migration' && state === 'starting')
  }

  /** Whether a visitor whom the access rule excludes would reach a task. */
  isOpen(path: string): boolean {
    const { rules = [], deliveries = [] } = this.#site?.request(host, path) ?? {}
    return deliveries.length > 0 && rules.length === 0
  }

  /** Waits for the peer that has just started, and checks the paths after each of its commits. */
  async awaitPeer(): Promise<void> {
    await this.until('the peer does not start', () => this.machine.peer?.isServing === true, 1_000)
    this.#site = new ServedSite((this.machine.peer as Peer).manager.store, () => {
      for (const path of paths) if (!this.opened.has(path) && this.isOpen(path)) this.opened.add(path)
    })
  }

  sleep(durationMs: number): Promise<void> {
    return pause(this.time.clock, durationMs)
  }

  /** Polls the condition. Never resolves if it does not come to hold, because the violation ends the history. */
  async until(otherwise: string, holds: () => boolean | Promise<boolean>, everyMs = 500): Promise<void> {
    for (const endMs = this.time.nowMs + 300_000; !(await holds()); await this.sleep(everyMs))
      if (this.time.nowMs >= endMs) return new Promise(() => this.finds('ending', otherwise))
  }

  /** Resolves with `succeeded`, or with the error's code without its prefix. */
  async endOf(label: string, call: Promise<unknown>): Promise<string> {
    const cancel = this.time.clock.after(600_000, () => this.finds('ending', `${label} does not end`))
    try {
      await call
      this.record(`  ${label}: done`)
      return 'succeeded'
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      this.record(`  ${label}: ${error.code}: ${error.message}`)
      return error.code.replace('ERR_SKEIN_', '')
    } finally {
      cancel()
    }
  }

  #migrate(schema: number): boolean {
    if (this.broken.has(schema) || this.schema > schema) return false
    this.schema = schema
    return true
  }

  #noteContainers(): void {
    this.changedAtMs = this.time.nowMs
    this.wasDown ||= this.serving.length === 0
  }
}
