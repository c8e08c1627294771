/**
 * Streams a group of volumes from the leader into an off-site backup, in one consistent state. If tasks may be writing, it first
 * takes a temporary snapshot (a copy, or `spare`), unless the backup mode is `live` or `command`. The leader owns that snapshot,
 * so it is deleted even if the reader is killed.
 *
 * A binding records which node has a volume or directory. A group is the bindings that share a task or overlap. A transfer is a
 * move, restore or snapshot of such data.
 */

import { messageOf, SkeinError } from '../../../base/errors.js'
import { makeId } from '../../../base/ids.js'
import { pause } from '../../../base/pause.js'
import { type ControllerLoop, controllerLoop } from '../../../control/manager/controllers/controller.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import { copyPlan, copyTargetFor } from '../../../control/orchestrator/volumes/plan-copies.js'
import { backupCopyPrefix, isBackupCopy } from '../../../model/data/copy-volume.js'
import { modesAdvice } from '../../../model/data/restore-point.js'
import { type DataCopy, isActive, sharesName, type Transfer } from '../../../model/data/transfer.js'
import { transferReasonOf } from '../../../model/legacy-text/transfer.js'
import type { Node } from '../../../model/nodes/node.js'
import { isTerminal, taskId } from '../../../model/tasks/task.js'
import { withoutScopes } from '../../../model/tenants/scope.js'
import type { GroupItem } from '../../../protocol/contract/data/off-site.js'
import type { BulkTransport } from '../../../protocol/contract/peers/bulk.js'
import type { Op } from '../../../protocol/store/command.js'
import { activeTransferOf, groupOf } from '../../../protocol/store/resources/transfer/queries.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { changesIn } from '../../../runtime/files/mirror/changes.js'
import { senderOf, transferError } from '../../volumes/transfers/begin.js'
import { exportFrames } from '../../volumes/transfers/export.js'
import { isTooCostly } from '../../volumes/transfers/snapshot-costs.js'
import { throwIfAborted } from '../off-site/target.js'
import { rereadError } from './command-output.js'
import { describeBindings, isSaved, lastOutputWarnings, readingOf, writersOf } from './plan.js'
import { UnpausedData } from './unpaused-data.js'
import { WaitingBackups } from './waiting-backups.js'

const pollMs = 100
/** A move or a restore that makes no progress for this long fails the volume. A move may wait for weeks behind a canary. */
const stuckMs = 600_000

export class BackupRunData {
  readonly waiting: WaitingBackups
  readonly #deps: FeatureDeps & { readonly bulk: BulkTransport }
  /** The ids of the copies that have a reader. */
  readonly #held = new Set<string>()
  readonly #unpaused: UnpausedData
  #loop: ControllerLoop | undefined

  constructor(deps: FeatureDeps & { readonly bulk: BulkTransport }) {
    this.#deps = deps
    this.waiting = new WaitingBackups(deps.clock)
    this.#unpaused = new UnpausedData(deps)
  }

  /** Discards the copies without a reader. The readers of an earlier leader's copies have all ended. */
  readonly controller = (): ControllerLoop => {
    const isAbandoned = (each: Transfer | DataCopy): boolean => isBackupCopy(each) && !this.#held.has(each.id)
    const end = (each: Transfer): Op =>
      isActive(each)
        ? { op: 'transfer.abandon', id: each.id, as: 'cancelled', reason: 'its backup has ended' }
        : { op: 'transfer.forget', id: each.id }
    this.#loop = controllerLoop(this.#deps, {
      name: 'backup copies',
      subscribe: (wake) => [this.#deps.store.onWrite(['transfer', 'spare'], wake)],
      round({ view, submit }) {
        const copies = [...view.dataCopies()].filter((each) => isAbandoned(each) && !each.isDropped)
        const drops = copies.map(({ id, kind }): Op => ({ op: 'spare.drop', id, kind }))
        return submit([...[...view.transfers()].filter(isAbandoned).map(end), ...drops])
      },
    })
    return this.#loop
  }

  /**
   * Yields the group of the binding `name`, then each archive as `data` items closed by `archived`, and finally `end`.
   * @param mustCopy Take a snapshot even if no task is writing.
   * @throws {SkeinError} ERR_SKEIN_BUSY or ERR_SKEIN_NOT_LEADER if another attempt may succeed, ERR_SKEIN_NOT_FOUND (kind
   * `binding`)
   */
  async *read(name: string, mustCopy: boolean, stop: AbortSignal | undefined): AsyncGenerator<GroupItem> {
    const { store, leading, term, notLeader } = this.#deps
    if (!leading()) throw notLeader()
    const [signal, ids] = [AbortSignal.any([term(), stop ?? []].flat()), [] as string[]]
    try {
      const group = await this.#settledGroup(name, signal)
      const { names, choice } = readingOf(store.view(), name, group)
      const bindings = describeBindings(store.view(), names)
      const isOutput = choice?.setting.mode === 'command'
      yield { type: 'group', bindings: isOutput ? bindings.map((each) => ({ ...each, isOutput })) : bindings }
      if (names.some((each) => store.view().volume(each)?.awaits === 'restore'))
        throw transferError('its restore is not complete')
      // A `choice` is a `live` or `command` setting. A binding with `heldBy` is contained in another one's archive.
      if (choice !== undefined) {
        for (const { binding, heldBy } of bindings) if (heldBy === undefined) yield* this.#unpaused.read(binding, choice, signal)
        return yield { type: 'end' }
      }
      const from = senderOf(store.view(), name)
      const isIdle = !mustCopy && writersOf(store.view(), names).every(({ observed }) => isTerminal(observed))
      const before = new Set(this.#changersOf(names))
      const copy = isIdle ? undefined : await this.#copy(names, from, ids, signal)
      for (const { binding } of bindings.filter(({ heldBy }) => heldBy === undefined)) {
        const omissions = [...(copy?.omissions ?? []), ...lastOutputWarnings(store.view(), binding)]
        try {
          for await (const change of changesIn(exportFrames(this.#deps, { name: binding, dataCopy: copy?.dataCopy }, signal))) {
            if (change.type === 'data') yield { type: 'data', bytes: change.bytes }
            else if (change.type === 'warning') omissions.push(change.text)
          }
        } catch (error) {
          throw isIdle || !(error instanceof SkeinError) ? rereadError(withoutScopes(messageOf(error))) : error
        }
        yield { type: 'archived', binding, omissions, ...(copy?.dataCopy.pausedMs && { pausedMs: copy.dataCopy.pausedMs }) }
      }
      if (!isSaved(store.view(), name)) throw rereadError('the data was deleted while it was read')
      if (isIdle && this.#changersOf(names).some((id) => !before.has(id)))
        throw rereadError('the data has changed while it was read')
      yield { type: 'end' }
    } catch (error) {
      throw signal.aborted ? notLeader() : error
    } finally {
      for (const id of ids) this.#held.delete(id)
      this.#loop?.wake()
    }
  }

  /** Waits for the group's other transfers, such as a scheduled copy that began at the same time. */
  async #settledGroup(name: string, signal: AbortSignal): Promise<readonly string[]> {
    const { store, clock } = this.#deps
    for (let last = { progress: '', atMs: 0 }; ; await pause(clock, 5 * pollMs, signal)) {
      throwIfAborted(signal)
      const view = store.view()
      if (!isSaved(view, name)) throw new SkeinError('ERR_SKEIN_NOT_FOUND', 'the data is gone', { kind: 'binding', ref: name })
      const node = view.node(volumeOwnerOf(view, name)?.node ?? '')
      if (node !== undefined && node.state !== 'ready' && node.state !== 'down')
        throw rereadError(`${node.name} is ${node.state}`)
      const names = groupOf(view, [name], node?.id ?? '').filter((each) => isSaved(view, each))
      const other = node?.state === 'ready' ? activeTransferOf(view, names) : undefined
      if (other === undefined) return names
      // Hold back the next scheduled snapshot, so that the backup gets its turn.
      this.waiting.claim(names)
      const progress = `${other.id} ${other.phase} ${other.copiedBytes}`
      if (progress !== last.progress || other.kind === 'copy') last = { progress, atMs: clock.now() }
      if (clock.now() - last.atMs > stuckMs) throw transferError(`its ${other.kind} makes no progress: ${other.reason}`)
    }
  }

  /** The ids of the tasks and transfers that may have written the data. */
  #changersOf(names: readonly string[]): readonly string[] {
    const view = this.#deps.store.view()
    const transfers = [...view.transfers()].filter((each) => each.kind !== 'copy' && sharesName(each, { names }))
    return [...writersOf(view, names).map(taskId), ...transfers.map(({ id }) => id)]
  }

  /** Takes the temporary snapshot on the data's own node, or on another node if that disk is too full. */
  async #copy(names: readonly string[], from: Node, ids: string[], signal: AbortSignal) {
    const { store, clock } = this.#deps
    let reason = ''
    for (const to of [from, copyTargetFor(store.view(), undefined, from) ?? []].flat()) {
      const id = backupCopyPrefix + makeId(this.#deps.random)
      const { keep: _, ...plan } = copyPlan(store.view(), id, names, from, to, undefined)
      ids.push(id)
      this.#held.add(id)
      await store.submit([{ op: 'transfer.begin', ...plan }], { by: 'leader', signal }).catch((error: unknown) => {
        throw rereadError(messageOf(error))
      })
      while (!signal.aborted && isActive(store.view().transfer(id) ?? { phase: 'cancelled' })) await pause(clock, pollMs, signal)
      const [transfer, dataCopy] = [store.view().transfer(id), store.view().dataCopy(id)]
      if (dataCopy !== undefined && !dataCopy.isDropped) return { dataCopy, omissions: transfer?.omissions }
      if (transfer?.phase !== 'failed') throw rereadError('its snapshot was cancelled')
      reason = isTooCostly(transfer) ? `${transfer.reason}; ${modesAdvice}` : transfer.reason
      if (transferReasonOf(transfer)?.code !== 'disk-full') break
    }
    throw transferError(`its snapshot has failed: ${reason}`)
  }
}
