/**
 * A harness of three managers with the real Raft core, command codec and store tables, for tests in which the leader is lost in
 * the middle of a command. `group(3)` connects three Raft nodes in memory: `settle` delivers their messages, `isolate` cuts one
 * off, `lost` selects messages to drop, and `heal` restores the network.
 */
import assert from 'node:assert/strict'
import { applyCommand } from '../../../../../lib/protocol/store/apply.js'
import type { Op } from '../../../../../lib/protocol/store/command.js'
import { decodeCommand, encodeCommand } from '../../../../../lib/protocol/store/command-codec.js'
import { resolveServiceOps } from '../../../../../lib/protocol/store/resources/service/decide.js'
import { packRow, unpackRow } from '../../../../../lib/protocol/store/row-codec.js'
import { Tables } from '../../../../../lib/protocol/store/tables.js'
import { group } from '../../../../unit/raft/core/harness.js'

/** When the leader is lost: before the command leaves it, or after one follower has stored the command and before it commits. */
export type Loss = 'never' | 'unsent' | 'uncommitted'

export class Managers {
  readonly replicas: Tables[]
  readonly #group = group(3)
  readonly #firstIndex: number
  #leader = 1
  #requests = 0

  constructor(tables: Tables) {
    this.replicas = [1, 2, 3].map(() => restored(tables))
    this.#firstIndex = tables.version
    this.#group.elect(1)
  }

  /** The leader's tables. */
  get tables(): Tables {
    return this.replicas[this.#leader - 1] as Tables
  }

  /**
   * Proposes the operations as one command, changes the leader if `loss` says so, and applies what was committed to all three
   * replicas. Returns whether the command was applied.
   */
  submit(ops: readonly Op[], atMs: number, loss: Loss): boolean {
    const [cluster, old, requestId] = [this.#group, this.#leader, `m${++this.#requests}`]
    const next = (old % 3) + 1
    if (loss === 'unsent') cluster.isolate(old)
    if (loss === 'uncommitted') cluster.lost = ({ to }) => to !== next
    cluster.peer(old).node.propose(encodeCommand({ requestId, atMs, by: 'leader', ops: resolveServiceOps(this.tables, ops) }))
    cluster.settle()
    if (loss !== 'never') {
      cluster.isolate(old)
      cluster.elect(next)
      cluster.heal()
      cluster.peer(next).tick()
      cluster.settle()
      // The old leader restarts from a snapshot, so it keeps nothing that is not replicated.
      this.replicas[old - 1] = restored(this.tables)
      this.#leader = next
    }
    for (const { id, applied } of cluster.peers) {
      for (const { data, index } of applied.splice(0).filter((entry) => entry.data.length > 0)) {
        const { outcome } = applyCommand(this.replicas[id - 1] as Tables, decodeCommand(data), this.#firstIndex + index)
        assert(outcome.ok, JSON.stringify(outcome))
      }
    }
    return this.tables.outcomeOf(requestId) !== undefined
  }
}

/** Copies the tables through the snapshot encoding, without the records of past requests. */
function restored(from: Tables): Tables {
  const tables = new Tables()
  tables.version = from.version
  for (const row of from.rows()) if (row.kind !== 'request') tables.write(unpackRow(packRow(row), 'row'))
  return tables
}
