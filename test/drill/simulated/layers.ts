/**
 * Simulates the reuse of containers across tasks, following `reuse/retained-containers`. The real `ContainerLedger` decides
 * whether a simulated container gets its predecessor's writable layer or a new one.
 */
import type { RetentionUpdate } from '../../../lib/model/stacks/container-reuse.js'
import { ContainerLedger } from '../../../lib/runtime/drivers/docker/reuse/ledger.js'
import type { Container, Engine } from './engine.js'

export class Layers {
  readonly #engine: Engine
  readonly #ledger: ContainerLedger

  constructor(engine: Engine, node: string) {
    this.#engine = engine
    this.#ledger = new ContainerLedger(node)
    for (const record of engine.retained) this.#ledger.put(record)
  }

  retain(update: RetentionUpdate, type: 'complete' | 'incremental'): void {
    this.#ledger.apply(update, type, 0)
    this.#save()
  }

  /** Returns false while the container's predecessor has the layer. */
  claim(container: Container): boolean {
    const { task: id, service } = container
    const key = this.#ledger.keyOf({ id, service })
    const name = container.layer ?? this.#ledger.candidateFor({ id, service })?.name ?? id
    if (key !== undefined && this.#ledger.released(name)) return false
    container.layer = name
    if (key !== undefined) this.#ledger.put({ name, service, task: id, ...key })
    this.#ledger.claim(name)
    this.#save()
    return true
  }

  release({ task, layer = '' }: Container): void {
    if ((this.#ledger.get(layer)?.task ?? task) === task) this.#ledger.release(layer)
    this.#save()
  }

  #save(): void {
    const ledger = this.#ledger
    for (const record of ledger.all) if (!ledger.released(record.name) && ledger.isUnwanted(record)) ledger.delete(record.name)
    this.#engine.retained = ledger.all
  }
}
