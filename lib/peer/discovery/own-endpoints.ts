/**
 * Derives from the local tasks which networks this node belongs to and which endpoint rows it publishes. An endpoint row is the
 * gossiped record from which other nodes learn a task's address.
 */

import { isUnready } from '../../model/spec/health.js'
import { isTerminal } from '../../model/tasks/task.js'
import type { NetworkRef } from '../../model/traffic/network.js'
import { type EndpointRow, endpointRowOf, hostOf } from '../../protocol/contract/peers/endpoint-rows.js'
import type { AssignedTask, TaskReport } from '../../protocol/contract/peers/session.js'
import type { TaskStateListener } from '../../runtime/agent/index.js'

/** Receives the resulting changes. */
export interface EndpointSink {
  /** Called for the first local task on a network. */
  attach(network: NetworkRef): void
  /** Called after the network's last local task has ended and its rows are deleted, or when a restart finds that task ended. */
  detach(network: NetworkRef): void
  set(network: NetworkRef, task: string, row: EndpointRow): void
  delete(network: NetworkRef, task: string): void
}

/** A node belongs to a network exactly while it has an unfinished task on that network. */
export class OwnEndpoints implements TaskStateListener {
  readonly #sink: EndpointSink
  /** host:port that this peer advertises. */
  #address: string
  /** Tasks that have not ended, with their networks. */
  readonly #live = new Map<string, readonly NetworkRef[]>()
  /** The row last published for each live task. */
  readonly #rows = new Map<string, EndpointRow>()
  /** Tasks that have ended. They stay here until `gone` is called. */
  readonly #ended = new Set<string>()
  readonly #tasksOn = new Map<string, number>()

  constructor(address: string, sink: EndpointSink) {
    this.#address = address
    this.#sink = sink
  }

  /** Handles a state report of a local task. */
  saw(task: AssignedTask, report: TaskReport): void {
    const { networks } = task.spec
    if (isTerminal(report.state)) {
      if (this.#ended.has(task.id)) return
      this.#ended.add(task.id)
      if (this.#live.has(task.id)) this.#end(task.id)
      // This process never saw the task alive, but the peer may have published it before a restart.
      else for (const network of networks) if (!this.#tasksOn.has(network.id)) this.#sink.detach(network)
      return
    }
    if (!this.#live.has(task.id)) {
      this.#live.set(task.id, networks)
      for (const network of networks) this.#count(network, 1)
    }
    const row = endpointRowOf(task, report, this.#address)
    if (row !== undefined) this.#publish(task.id, row)
    else if (isUnready(report)) {
      // The row may also be from before a restart of the peer.
      this.#rows.delete(task.id)
      for (const network of networks) this.#sink.delete(network, task.id)
    }
  }

  /** Republishes all rows with this peer's new address. */
  moved(address: string): void {
    this.#address = address
    for (const [id, row] of [...this.#rows]) this.#publish(id, { ...row, host: hostOf(address) })
  }

  /** Forgets a task that this node no longer has, and deletes its rows. */
  gone(id: string): void {
    this.#ended.delete(id)
    this.#end(id)
  }

  #publish(id: string, row: EndpointRow): void {
    this.#rows.set(id, row)
    for (const network of this.#live.get(id) ?? []) this.#sink.set(network, id, row)
  }

  #end(id: string): void {
    const networks = this.#live.get(id) ?? []
    this.#rows.delete(id)
    this.#live.delete(id)
    for (const network of networks) {
      this.#sink.delete(network, id)
      this.#count(network, -1)
    }
  }

  #count(network: NetworkRef, by: 1 | -1): void {
    const before = this.#tasksOn.get(network.id) ?? 0
    const now = before + by
    if (now === 0) this.#tasksOn.delete(network.id)
    else this.#tasksOn.set(network.id, now)
    if (before === 0) this.#sink.attach(network)
    if (now === 0) this.#sink.detach(network)
  }
}
