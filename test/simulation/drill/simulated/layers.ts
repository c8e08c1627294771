/**
 * Simulates the reuse of containers: in Compose mode a container outlives its task, and a later task with the same service,
 * replica number and key starts it again. The leader assigns the keys. The real `ContainerLedger` decides whether a simulated
 * container gets its predecessor's writable layer or a new one. The steps follow `reuse/retained-containers`.
 */
import type { RetentionUpdate } from '../../../../lib/model/stacks/container-reuse.js'
import { ContainerLedger } from '../../../../lib/runtime/drivers/docker/reuse/ledger.js'
import type { Container, Engine } from './engine.js'

export class Layers {
  readonly #engine: Engine
  readonly #ledger: ContainerLedger

  constructor(engine: Engine, node: string) {
    this.#engine = engine
    this.#ledger = new ContainerLedger(node)
    for (const record of engine.retained) this.#ledger.put(record)
  }

  /** Applies the leader's list of the containers to keep. The 0 is the current time. */
  retain(update: RetentionUpdate, type: 'complete' | 'incremental'): void {
    this.#ledger.apply(update, type, 0)
    this.#save()
  }

  /**
   * Gives the container a reused layer, or a new one named after its task. Returns false while its predecessor still uses the
   * layer.
   */
  claim(container: Container): boolean {
    const { task: id, service } = container
    const key = this.#ledger.keyOf({ id, service })
    const name = container.layer ?? this.#ledger.candidateFor({ id, service })?.name ?? id
    // `released` returns a promise while the layer is claimed, and otherwise undefined.
    if (key !== undefined && this.#ledger.released(name)) return false
    container.layer = name
    if (key !== undefined) this.#ledger.put({ name, service, task: id, ...key })
    this.#ledger.claim(name)
    this.#save()
    return true
  }

  /** Frees the container's layer, unless a later task has taken it over. */
  release({ task, layer = '' }: Container): void {
    if ((this.#ledger.get(layer)?.task ?? task) === task) this.#ledger.release(layer)
    this.#save()
  }

  /**
   * Drops the layers that are neither claimed nor wanted. The rest are stored in the engine, which survives a restart of the
   * peer.
   */
  #save(): void {
    const ledger = this.#ledger
    for (const record of ledger.all) if (!ledger.released(record.name) && ledger.isUnwanted(record)) ledger.delete(record.name)
    this.#engine.retained = ledger.all
  }
}
