/** The leader's side of `own-vote`: it records what managers report, and tells a starting one whether the votes are at rest. */

import * as v from 'valibot'
import { findLevel } from '../../../model/level.js'
import type { ProcessReport } from '../../../model/nodes/voting.js'
import { type DialRequester, dialResponseSchema } from '../../../protocol/contract/peers/dials.js'
import type { FeatureDeps } from '../feature-list.js'
import type { ManagerRecord, VoteFacts } from './electorate.js'
import { acknowledgedBy } from './last-release.js'
import { VoterController } from './voter-controller.js'

interface VoteDeskDeps
  extends Pick<FeatureDeps, 'clock' | 'electionMs' | 'logger' | 'memory' | 'node' | 'pool' | 'raft' | 'store'> {
  readonly requestDial: DialRequester
  facts(): VoteFacts
  hasResigned(): boolean
}

const recordMs = 1_000

export class VoteDesk {
  readonly controller: VoterController
  readonly #deps: VoteDeskDeps
  /**
   * The managers whose stop is on its way into the log. A standby exits once it has applied that entry, so no promotion may
   * follow it.
   */
  readonly #announced = new Set<string>()

  constructor(deps: VoteDeskDeps) {
    const { node: self, pool, store, hasResigned } = deps
    this.#deps = deps
    const isOwnStopRecorded = (): boolean => hasResigned() && store.view().node(self)?.isStopping === true
    this.controller = new VoterController(
      {
        ...deps,
        instanceOf: (node) => (node === self ? pool.instance : pool.link(node)?.instance),
        // A leader hands over only once its own stop is committed. Otherwise stopping managers would keep electing each other.
        isStopping: (node) => (node === self ? isOwnStopRecorded() : this.#announced.has(node) || undefined),
        dial: (record, done) => void this.#dial(record).then(done),
        hasVolumes: (node) => [...store.view().volumes(), ...store.view().automaticVolumes()].some((each) => each.node === node),
      },
      deps.electionMs,
    )
  }

  /** Handles `vote.stopping`. @throws {SkeinError} as `Store.submit` */
  async recordStopping(id: string, isStopping: boolean): Promise<void> {
    if (isStopping) this.#announced.add(id)
    try {
      await this.#deps.store.submit([{ op: 'node.stopping', id, isStopping }], { by: 'leader', deadlineMs: recordMs })
    } finally {
      this.#announced.delete(id)
    }
  }

  /** Handles `vote.process`. @throws {SkeinError} as `Store.submit` */
  async recordProcess(id: string, report: ProcessReport): Promise<void> {
    await this.#deps.store.submit([{ op: 'manager.process', id, ...report }], { by: 'leader', deadlineMs: recordMs })
  }

  /** Handles `vote.settled`. False unless this manager leads. */
  isSettled(node: string, index: number): boolean {
    const { raft, facts } = this.#deps
    const { cluster, records, voters } = facts()
    const raftId = records.find(({ id }) => id === node)?.raftId
    // The votes may move once the feature level has risen.
    if (raftId === undefined || raft.leadership().role !== 'leader' || findLevel(cluster, records, voters).type === 'rise')
      return false
    return this.controller.isSettled(raftId, index)
  }

  /** Handles `vote.acknowledged`. */
  acknowledged(index: number): readonly number[] {
    return acknowledgedBy(this.#deps.facts(), this.#deps.raft.status().progress, index)
  }

  async #dial({ id, address }: ManagerRecord): Promise<boolean> {
    const response = await this.#deps.requestDial({ node: this.#deps.node, targets: [{ id, address }] }).catch(() => [])
    const [result] = v.is(dialResponseSchema, response) ? response : []
    return result !== undefined && result !== null && result.fault === undefined
  }
}
