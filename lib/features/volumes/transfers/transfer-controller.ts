/**
 * Runs on the leader, and drives each transfer (a volume move, snapshot or restore) through its "passes": incremental copies
 * between nodes. A "leg" is one step of a restore. It also deletes the snapshots and other data copies (`spare` records) that are
 * marked as dropped.
 */
import { whenAborted } from '../../../base/async/abort.js'
import { messageOf } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import {
  type ControllerDeps,
  type ControllerLoop,
  type ControllerRound,
  controllerLoop,
} from '../../../control/manager/controllers/controller.js'
import type { WorkProgress } from '../../../control/manager/work-progress.js'
import {
  isCaughtUpAfter,
  opsAfterTransferFailure,
  type TransferWork,
  workOf,
} from '../../../control/orchestrator/volumes/work.js'
import { legIdsOf } from '../../../model/data/restore.js'
import { type DataCopy, isActive, sessionIdleMs, type Transfer } from '../../../model/data/transfer.js'
import { withoutScopes } from '../../../model/tenants/scope.js'
import { nodeOfCopy } from '../../../protocol/store/resources/transfer/queries.js'
import { mayBeSame } from './data-decision.js'
import { snapshotLocationsOf } from './locations.js'
import {
  engineCallTimeoutMs,
  finishTransfer,
  type PassDeps,
  PermanentError,
  prepareTransfer,
  runPass,
  submitAll,
} from './passes.js'

/** The pause between the passes of a transfer whose tasks may not stop yet. */
const refreshMs = 15_000
/** Short and constant, so that a node that returns ends its sessions before another restore reaches its last pass. */
const endRetryMs = 1_000
const discardWithinMs = 600_000
const discardPauseMaxMs = 60_000

/**
 * Executes the work that `workOf` names, and retries with backoff. The orchestrator's planner decides the phases.
 *
 * After `prepare`, each `early-pass` copies while the tasks run, until little changes between passes. `refresh` keeps the target
 * up to date while the tasks may not stop yet, and `last-pass` copies the rest.
 */
export class TransferController {
  readonly loop: ControllerLoop
  readonly #deps: PassDeps & ControllerDeps
  /** Tracks the passes, by the id of their transfer. */
  readonly #progress: WorkProgress
  /** The abort controller of each running step, with a check for whether the step has become obsolete. */
  readonly #steps = new Map<AbortController, () => boolean>()
  #isFirstRound = true

  constructor(deps: PassDeps & ControllerDeps, progress: WorkProgress) {
    this.#progress = progress
    this.#deps = deps
    this.loop = controllerLoop(deps, {
      name: 'transfers',
      wakeOn: ['node'],
      subscribe: (wake) => [deps.store.onWrite(['transfer', 'spare'], wake)],
      round: (round) => this.#round(round),
    })
    whenAborted(this.loop.signal, () => {
      for (const step of this.#steps.keys()) step.abort()
    })
  }

  #round({ view, spawn }: ControllerRound): void {
    for (const [step, isPointless] of this.#steps) if (isPointless()) step.abort()
    for (const transfer of view.transfers()) {
      const key = `transfer ${transfer.id}`
      if (isActive(transfer)) spawn(key, () => this.#runTransfer(transfer))
      // The previous leader may have stopped between the end of a transfer and the end of its sessions.
      else if (this.#isFirstRound && this.#deps.store.time.now() < transfer.phaseAtMs + sessionIdleMs)
        spawn(key, () => this.#endSessions(transfer))
    }
    this.#isFirstRound = false
    for (const copy of view.dataCopies()) if (copy.isDropped) spawn(`spare ${copy.id}`, () => this.#discard(copy))
  }

  async #runTransfer(first: Transfer): Promise<void> {
    const { id } = first
    const { store, clock } = this.#deps
    const { signal: stopping } = this.loop
    const count = { passes: 0, errors: 0 }
    for (let transfer = store.view().transfer(id); transfer && isActive(transfer); transfer = store.view().transfer(id)) {
      if (stopping.aborted) return
      const { phase, leg } = transfer
      const work = workOf(store.view(), transfer)
      const step = new AbortController()
      this.#steps.set(step, () => {
        const now = store.view().transfer(id)
        return now?.phase !== phase || now.leg !== leg || workOf(store.view(), now) !== work
      })
      try {
        if (work === undefined || work === 'refresh') await pause(clock, refreshMs, step.signal)
        if (work !== undefined && !step.signal.aborted)
          await this.#runStep(work, store.view().transfer(id) ?? transfer, count, step.signal)
        if (work !== undefined) count.errors = 0
      } catch (error) {
        const now = store.view().transfer(id)
        if (step.signal.aborted || now === undefined) continue
        const failure = {
          why: withoutScopes(messageOf(error)),
          isFinal: error instanceof PermanentError,
          errorsInARow: ++count.errors,
        }
        await submitAll(this.#deps, opsAfterTransferFailure(now, failure), stopping).catch(() => undefined) // the next attempt reports again
        await pause(clock, 500 * 2 ** Math.min(count.errors, 6), step.signal)
      } finally {
        this.#steps.delete(step)
      }
    }
    await this.#endSessions(first)
  }

  /**
   * Ends the nodes' sessions of a transfer that is no longer active. An open session's helper container mounts the data, and the
   * next restore or move would take it for a writer. A failed call is repeated until the node has ended the idle session by itself.
   */
  async #endSessions(transfer: Transfer): Promise<void> {
    const { clock, engines } = this.#deps
    const { signal } = this.loop
    const untilMs = clock.now() + sessionIdleMs
    const end = async (node: string, id: string): Promise<void> => {
      while (!signal.aborted && clock.now() < untilMs) {
        try {
          await engines.call(node, 'endData', { id }, engineCallTimeoutMs, signal)
          return
        } catch {
          // The node may be unreachable, or not yet connected to a new leader.
          await pause(clock, endRetryMs, signal)
        }
      }
    }
    await Promise.all(legIdsOf(transfer).flatMap((id) => [transfer.from, transfer.to].map(({ node }) => end(node, id))))
  }

  async #runStep(work: TransferWork, was: Transfer, count: { passes: number }, signal: AbortSignal): Promise<void> {
    if (work === 'prepare') return await prepareTransfer(this.#deps, was, signal)
    const { id, leg = 'write' } = was
    const pass = was.pass + 1
    await submitAll(this.#deps, [{ op: 'transfer.pass', id, pass: was.pass }], signal)
    const { changedBytes, totalBytes: sizeBytes } = await this.#progress.track(id, (progressed) =>
      runPass(this.#deps, { ...was, pass }, signal, progressed),
    )
    // A restore's other legs fetch the snapshot, save an undo snapshot, or revert to that. Only `write` finishes the transfer
    // here.
    if (leg === 'fetch' || (leg !== 'write' && work === 'last-pass'))
      return await submitAll(this.#deps, [{ op: 'transfer.endLeg', id, pass, sizeBytes }], signal)
    if (work === 'last-pass') return await finishTransfer(this.#deps, { ...was, pass }, signal)
    if (work === 'early-pass' && isCaughtUpAfter(this.#deps.store.view(), was, ++count.passes, changedBytes))
      await submitAll(this.#deps, [{ op: 'transfer.report', id, pass, isCaughtUp: true, reason: '' }], signal)
  }

  /**
   * Deletes a dropped copy from its node. A location whose fingerprint (`mark`) has changed holds other data now, and is left
   * alone.
   */
  async #discard(copy: DataCopy): Promise<void> {
    const { store, clock, engines, logger } = this.#deps
    const { id, kind, sources, marks } = copy
    const { signal } = this.loop
    for (let pauseMs = 500; !signal.aborted && store.view().dataCopy(id) !== undefined; pauseMs *= 2) {
      const node = nodeOfCopy(store.view(), copy)
      // The controller starts this again when the node returns.
      if (node === undefined || node.state === 'down') return
      try {
        const inspections = marks && (await engines.call(node.id, 'inspectData', { sources }, engineCallTimeoutMs, signal))
        const places = snapshotLocationsOf(copy).filter(({ source }, index) =>
          mayBeSame(marks?.[source], inspections?.[index]?.mark ?? ''),
        )
        await engines.call(
          node.id,
          'discardData',
          { id, places, onlyOwn: kind === 'partial' || copy.isInPlace === true },
          discardWithinMs,
          signal,
        )
        await submitAll(this.#deps, [{ op: 'spare.forget', id }], signal)
      } catch (error) {
        if (pauseMs === 8_000)
          logger.warn({ copy: id, node: node.name, why: messageOf(error) }, 'a volume snapshot cannot be deleted yet')
        await pause(clock, Math.min(pauseMs, discardPauseMaxMs), signal)
      }
    }
  }
}
