/**
 * Tracks in the client what a deploy has done so far, and emits progress events. The `DeployResult` is built from this record,
 * even after a failure.
 */

import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { ServiceOutcomes } from '../../../control/client/waiting/service-outcomes.js'
import type { Workflow } from '../../../control/client/workflow.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { StackChange } from '../../../protocol/contract/releases.js'
import type { DeployResult, StackEvent } from '../../../protocol/contract/stacks.js'
import type { GoalOutcome } from '../../../protocol/contract/waiting.js'
import type { OpenRelease } from '../run/open-release.js'
import { warningsSoFar } from './warnings.js'

/** `services` is absent when following another client's deploy, because its files are unknown. */
type Files = Pick<Stack, 'name' | 'notHonoured' | 'warnings'> & Partial<Pick<Stack, 'services'>>

export class DeployRecord {
  /** The services that the deploy waits for, with the state of each. */
  readonly outcomes: ServiceOutcomes
  readonly release: Pick<OpenRelease, 'number'>
  unchanged: readonly string[] = []
  /** True once the leader has accepted the release. It then continues whatever happens to this client. */
  isSubmitted = false
  readonly recreated: string[] = []
  /** The services that stay stopped, and those that an operator has rolled back or removed during a migration. */
  readonly unawaited = new Set<string>()
  /** The results of waiting for the tasks of pruned services to exit. */
  readonly ended: GoalOutcome[] = []
  /** By the name of the service. */
  readonly addresses = new Map<string, readonly string[]>()
  readonly #flow: Workflow<StackEvent>
  readonly #stack: Files
  readonly rollbackTo: number | undefined
  readonly #changes = new Map<string, StackChange>()

  constructor(flow: Workflow<StackEvent>, stack: Files, release: Pick<OpenRelease, 'number'>, rollbackTo: number | undefined) {
    this.release = release
    this.rollbackTo = rollbackTo
    this.outcomes = new ServiceOutcomes(flow)
    this.#flow = flow
    this.#stack = stack
  }

  /** A service that is written twice counts once. */
  add(kind: StackChange['kind'], action: StackChange['action'], name: string): void {
    const key = `${kind} ${action} ${name}`
    if (this.#changes.has(key)) return
    this.#changes.set(key, { kind, action, name })
    this.#flow.emit({ type: 'change', kind, action, name })
  }

  get isEmpty(): boolean {
    return this.#changes.size === 0
  }

  /** Records that the creation or removal of a service has been undone. */
  takeBack(action: 'create' | 'remove', name: string): void {
    if (!this.#changes.delete(`service ${action} ${name}`)) return
    this.#flow.emit({ type: 'change', kind: 'service', action: action === 'create' ? 'remove' : 'create', name })
  }

  /** Runs a series of writes, and reports how far the deploy got if one fails. */
  async writing(writes: () => Promise<void>): Promise<void> {
    try {
      await writes()
    } catch (error) {
      this.#flow.emit({ type: 'halted', result: this.result() })
      throw error
    }
  }

  /** `ERR_SKEIN_TIMEOUT` promises that nothing was changed, so a deploy that may still go live reports another code. */
  errorFor(cause: unknown): unknown {
    if (!isSkeinError(cause, 'ERR_SKEIN_TIMEOUT') || !(this.isSubmitted || this.outcomes.services.length > 0)) return cause
    const { name } = this.#stack
    const message = `the deploy of ${name} timed out, and may still go live: ${cause.message}; see skein stack follow ${name}`
    return new SkeinError('ERR_SKEIN_NOT_CONVERGED', message, { service: name, running: 0, desired: 0 }, { cause })
  }

  result(): DeployResult {
    const names = (kind: StackChange['kind'], action: StackChange['action']): readonly string[] =>
      [...this.#changes.values()].filter((each) => each.kind === kind && each.action === action).map(({ name }) => name)
    const services = this.outcomes.entries().map((each) => ({ ...each, addresses: this.addresses.get(each.service.name) ?? [] }))
    const accounted = new Set([...services.map(({ service }) => service.name), ...this.unawaited]).size
    return {
      stack: this.#stack.name,
      ...(this.release.number !== undefined && { release: this.release.number }),
      ...(this.rollbackTo !== undefined && { rollbackTo: this.rollbackTo }),
      networksCreated: names('network', 'create'),
      secretsCreated: names('secret', 'create'),
      secretsUpdated: names('secret', 'update'),
      configsCreated: names('config', 'create'),
      configsUpdated: names('config', 'update'),
      created: names('service', 'create'),
      updated: names('service', 'update'),
      unchanged: [...this.unchanged],
      ...(this.recreated.length > 0 && { recreated: [...this.recreated] }),
      removed: names('service', 'remove'),
      secretsRemoved: names('secret', 'remove'),
      configsRemoved: names('config', 'remove'),
      notHonoured: this.#stack.notHonoured,
      warnings: warningsSoFar(this.#flow, this.#stack),
      converged:
        accounted === (this.#stack.services?.length ?? Math.max(1, accounted)) &&
        services.every(({ state }) => state === 'converged'),
      services,
      ended: [...this.ended],
    }
  }
}
