/**
 * Holds the secrets and configs of this node's tasks, in memory only, until the manager withdraws them. Drivers are responsible
 * for the copies given to tasks.
 */

import { abortable } from '../../base/async/abort.js'
import { concatBytes } from '../../base/bytes.js'
import { SkeinError } from '../../base/errors.js'
import type { PayloadKind, PayloadRef } from '../../model/data/payload.js'
import type { AssignedPayload, AssignedTask, Assignments } from '../../protocol/contract/peers/session.js'
import { isStopWanted } from './task-states.js'

export class NodePayloads {
  readonly #secrets = new PayloadVault('secret')
  readonly #configs = new PayloadVault('config')

  apply({ type, set, secrets = [], dropSecrets = [], configs = [], dropConfigs = [] }: Assignments): void {
    if (type === 'complete') {
      this.keepOnlyOf(set)
      this.#secrets.beginAnew()
      this.#configs.beginAnew()
    }
    this.#secrets.drop(dropSecrets)
    this.#secrets.take(secrets)
    this.#configs.drop(dropConfigs)
    this.#configs.take(configs)
  }

  /** Drops all secrets and configs except those of the given tasks that are neither stopping nor ended. */
  keepOnlyOf(tasks: readonly AssignedTask[]): void {
    const wanted = tasks.filter(({ desired, ended }) => !isStopWanted(desired) && ended === undefined)
    this.#secrets.keepOnly(new Set(wanted.flatMap(({ spec }) => spec.secrets.map(({ id }) => id))))
    this.#configs.keepOnly(new Set(wanted.flatMap(({ spec }) => spec.configs.map(({ id }) => id))))
  }

  async gather({ id, spec }: AssignedTask, signal: AbortSignal) {
    const configs = await this.#configs.gather(id, spec.configs, signal)
    // Copy the secrets last, so that the copies do not sit in memory during another wait.
    return { configs, secrets: await this.#secrets.gather(id, spec.secrets, signal) }
  }
}

/** The values of one kind of payload. They are zeroed when they are dropped. */
export class PayloadVault {
  readonly #kind: PayloadKind
  /** Values by id. Undefined means that the cluster cannot provide the value. */
  readonly #values = new Map<string, Uint8Array | undefined>()
  /** The pieces received so far of each incomplete value. */
  readonly #partial = new Map<string, readonly Uint8Array[]>()
  #changed: PromiseWithResolvers<void> = Promise.withResolvers<void>()

  constructor(kind: PayloadKind) {
    this.#kind = kind
  }

  /** Ids of the values held now. */
  get ids(): readonly string[] {
    return [...this.#values.keys()]
  }

  take(payloads: readonly AssignedPayload[]): void {
    if (payloads.length === 0) return
    for (const { id, data, hasMore } of payloads) {
      const before = this.#partial.get(id)
      if (hasMore && data !== undefined) {
        this.#partial.set(id, [...(before ?? []), data])
        continue
      }
      const full = before === undefined || data === undefined ? data : concatBytes([...before, data])
      if (full !== data) data?.fill(0)
      this.#drop(id)
      this.#values.set(id, full)
    }
    const { resolve } = this.#changed
    this.#changed = Promise.withResolvers<void>()
    resolve()
  }

  /** Discards incomplete values, because a new stream sends them again from the start. */
  beginAnew(): void {
    for (const id of [...this.#partial.keys()]) this.#dropPartial(id)
  }

  drop(ids: Iterable<string>): void {
    for (const id of ids) this.#drop(id)
  }

  keepOnly(ids: ReadonlySet<string>): void {
    this.drop([...this.#values.keys(), ...this.#partial.keys()].filter((id) => !ids.has(id)))
  }

  /**
   * Waits until all of `refs` have arrived and returns copies of their values by target.
   * @throws {SkeinError} ERR_SKEIN_TASK_REJECTED when the cluster cannot provide a value, ERR_SKEIN_ABORTED
   */
  async gather(task: string, refs: readonly PayloadRef[], signal: AbortSignal): Promise<ReadonlyMap<string, Uint8Array>> {
    while (refs.some(({ id }) => !this.#values.has(id))) await abortable(this.#changed.promise, signal, `${this.#kind}s`)
    const found = new Map<string, Uint8Array>()
    for (const { id, target } of refs) {
      const data = this.#values.get(id)
      if (data === undefined) {
        const message = `${this.#kind} ${target} (${id}): the cluster has it no more, or its managers cannot open it`
        throw new SkeinError('ERR_SKEIN_TASK_REJECTED', message, { task })
      }
      found.set(target, Uint8Array.from(data))
    }
    return found
  }

  #drop(id: string): void {
    this.#values.get(id)?.fill(0)
    this.#values.delete(id)
    this.#dropPartial(id)
  }

  #dropPartial(id: string): void {
    for (const piece of this.#partial.get(id) ?? []) piece.fill(0)
    this.#partial.delete(id)
  }
}
