/**
 * The state of one history of the release search: real managers and agents on the simulated hosts of the drill, and a record of
 * what the operator has asked for and has been told. The properties read only that record, the containers and the public API.
 */
import { deferred } from '../../../../lib/base/async/deferred.js'
import { isSkeinError, SkeinError } from '../../../../lib/base/errors.js'
import { pause } from '../../../../lib/base/pause.js'
import type { DeployOptions, DeployResult } from '../../../../lib/protocol/contract/stacks.js'
import type { Assigned } from '../../../../lib/runtime/drivers/driver.js'
import { type Container, isRunning } from '../../drill/simulated/engine.js'
import type { Host } from '../../drill/simulated/host.js'
import type { Peer } from '../../drill/simulated/peer.js'
import { type Behaviour, type Program, tagOf } from '../../drill/simulated/programs.js'
import { Site } from '../../drill/simulated/site.js'
import { Terminal } from '../../drill/simulated/terminal.js'
import { SimulatedProxy } from '../../pairs/simulation/proxy.js'
import { Judge } from './properties.js'
import { type Files, firstFiles, isGood, loadedOf, nameOf, schemaOf, stack, type Variant } from './shop.js'

/** A call that deploys or rolls back. */
export interface ReleaseCall {
  readonly label: string
  readonly sinceMs: number
  /** Ctrl-C. */
  readonly stop: AbortController
  readonly warnings: string[]
  readonly isRollback: boolean
  readonly prunes: boolean
  /** The specs that it submits. For a rollback, those of the release that skein has chosen. */
  files: Files
  /** What the services had when it began. */
  readonly before: Files
  /** The services that it deploys, if not all. */
  readonly selection: readonly string[] | undefined
  /** The services whose spec it changes, or that it takes over unfinished. */
  writes: readonly string[]
  /** Set once skein has accepted it as a release. */
  release?: number
  /** The error's code without its prefix, `service-stopped`, `succeeded`, or `detached`. */
  end?: string
}

/** An acknowledged command on one service, or a failure of the migration. */
export interface Intervention {
  readonly action: 'update' | 'restart' | 'stop' | 'fail'
  readonly key: string
  readonly atMs: number
  /** The service had the spec of the newest release already. */
  readonly wasWritten?: boolean
  readonly warnings: string[]
}

/** A slow retry outlasts the progress deadline, which allows for the health checks. */
export const ms = { start: 2_000, migration: 5_000, slowRetry: 150_000 }

export class ReleaseSimulation extends Site {
  readonly variant: Variant
  readonly cluster = new Terminal(this).cluster
  readonly checker: Judge = new Judge(this)
  readonly calls: ReleaseCall[] = []
  readonly interventions: Intervention[] = []
  /** The operator's stack file. */
  workingCopy: Files
  /** The schemas whose migration has succeeded. */
  readonly schemas = new Set<number>()
  /** What the next runs of a migration do, by its version. */
  readonly troubles = new Map<string, 'fails' | 'is slow'>()
  /** The deadline of each call, by its position in `calls`. */
  readonly deadlines = new Map<number, number>()
  elections = 0
  isProbing = false

  constructor(variant: Variant, tickMs: number) {
    super(1, { engines: 0.05, tickMs })
    this.variant = variant
    this.workingCopy = firstFiles(variant)
  }

  /** `settings` is empty unless an operator has updated the service. */
  programOf({ serviceName = '', spec }: Assigned): Program {
    const role = /migrate$|pre-deploy$/.test(serviceName) ? 'migration' : 'app'
    return { name: serviceName.replace(nameOf(''), ''), role, version: tagOf(spec.image), settings: spec.env?.EDIT ?? '' }
  }

  behaviourOf({ name, role, version }: Program): Behaviour {
    // Nothing disturbs the first release or the final probe, so they need not take time.
    const isDisturbed = this.calls.length > 1 && !this.isProbing
    if (name === 'seed') return { afterMs: 200, outcome: 'completes', work: () => true }
    if (role === 'migration') {
      const trouble = this.troubles.get(version)
      const afterMs = !isDisturbed || trouble === 'fails' ? 100 : trouble === 'is slow' ? ms.slowRetry : ms.migration
      return { afterMs, outcome: 'completes', work: () => trouble !== 'fails' && Boolean(this.schemas.add(schemaOf(version))) }
    }
    const outcome = isGood(version) ? 'serves' : version.endsWith('hangs') ? 'hangs' : 'crashes'
    return { afterMs: isDisturbed ? ms.start : 0, outcome }
  }

  proxyOf(peer: Peer, host: Host): SimulatedProxy {
    return new SimulatedProxy(this, peer, host)
  }

  requestsPerSecond(): number {
    return 0
  }

  get migration(): Container | undefined {
    return this.containers().find((each) => each.program.role === 'migration' && each.state === 'starting')
  }

  /** The newest call that still waits. */
  get openCall(): ReleaseCall | undefined {
    return this.calls.findLast(({ end }) => end === undefined)
  }

  /** The calls that became releases, oldest first. */
  get releases(): readonly ReleaseCall[] {
    return this.calls.filter(({ release }) => release !== undefined)
  }

  /** True after Ctrl-C, or if the call was given a deadline that expires. */
  hasGivenUp(call: ReleaseCall): boolean {
    return call.stop.signal.aborted || this.deadlines.has(this.calls.indexOf(call))
  }

  running(key: string): readonly Container[] {
    return this.containers().filter((each) => each.program.name === key && isRunning(each))
  }

  sleep(durationMs: number): Promise<void> {
    return pause(this.time.clock, durationMs)
  }

  /** Polls the condition for up to `durationMs`, and returns whether it held. */
  async within(durationMs: number, holds: () => boolean | Promise<boolean>): Promise<boolean> {
    for (const endMs = this.time.nowMs + durationMs; !(await holds()); await this.sleep(200))
      if (this.time.nowMs >= endMs) return false
    return true
  }

  /** The image tag in the spec of each service. */
  async deployed(): Promise<Files> {
    const { items } = await this.cluster.services.list()
    return Object.fromEntries(items.map(({ name, spec }) => [name.replace(nameOf(''), ''), tagOf(spec.task.image)]))
  }

  /** Deploys the files, or rolls back without them. Resolves once skein has accepted or refused that. */
  async release(label: string, files: Files | undefined, options: DeployOptions = {}): Promise<ReleaseCall> {
    const [{ stacks }, accepted, before] = [this.cluster, deferred<void>(), await this.deployed()]
    const unfinished = this.openCall?.writes ?? []
    const { services: selection, prune: prunes = files === undefined } = options
    const call: ReleaseCall = {
      ...{ label, sinceMs: this.time.nowMs, stop: new AbortController(), warnings: [], writes: [], selection, prunes },
      ...{ before, files: files ?? {}, isRollback: files === undefined },
    }
    const all: DeployOptions = {
      ...options,
      signal: call.stop.signal,
      deadlineMs: this.deadlines.get(this.calls.length),
      onWarning: (text) => this.warn(call.warnings, text),
      onProgress: (event) => {
        if (event.type === 'warning') this.warn(call.warnings, event.text)
        if (event.type !== 'submitted') return
        call.release = event.release
        accepted.resolve()
      },
    }
    this.calls.push(call)
    this.record(`$ ${label}${files ? ` ${JSON.stringify(files)}` : ''}`)
    const choose = ({ rollbackTo }: { readonly rollbackTo?: number }): boolean => {
      call.files = this.checker.rollsBack(call, rollbackTo)
      return true
    }
    const result = files
      ? stacks.deploy({ loaded: loadedOf(files, this.variant) }, all)
      : stacks.rollback(stack, { ...all, confirm: choose })
    const ended = this.endOf(label, result).then(async (end) => {
      await this.checker.callEnded(call, end)
      call.end = end
    })
    await Promise.race([accepted.promise, ended])
    const isNew = (key: string): boolean =>
      call.files[key] !== before[key] || unfinished.includes(key) || !this.checker.hasWorked(key, call.files)
    call.writes = (selection ?? Object.keys(call.files)).filter(isNew)
    return call
  }

  /** How a call ends, in the form of `ReleaseCall.end`. */
  async endOf(label: string, call: Promise<Partial<DeployResult> | object>): Promise<string> {
    try {
      const result = await call
      this.record(`  ${label}: done`)
      return 'converged' in result && !result.converged ? 'detached' : 'succeeded'
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      this.record(`  ${label}: ${error.code}: ${error.message}`)
      const isStopped = isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.reason === 'service-stopped'
      return isStopped ? 'service-stopped' : error.code.replace('ERR_SKEIN_', '')
    }
  }

  warn(warnings: string[], text: string): void {
    if (!warnings.includes(text)) this.record(`  warning: ${text}`)
    warnings.push(text)
  }
}
