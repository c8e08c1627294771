/**
 * The built-in alerts ("problems") about volumes. A "transfer" is a move, a restore or the taking of a snapshot, which the code
 * calls a `copy`. Finders raise the alerts, and endings decide how an alert that is no longer found was resolved.
 */

import { listSome } from '../../base/text/list-some.js'
import { type FoundProblem, joinNonEmpty, nodeProblemId, type ProblemContext } from '../../control/manager/problem-context.js'
import { closedBecause, type ProblemOutcome, recovered, unknownBecause } from '../../control/manager/problem-outcome.js'
import type { WorkProgress } from '../../control/manager/work-progress.js'
import { overdueCopies, type SlotSnapshotSchedule, schedulesOf } from '../../control/orchestrator/volumes/schedules.js'
import { endsOf } from '../../control/orchestrator/volumes/work.js'
import { isBackupCopy } from '../../model/data/copy-volume.js'
import { snapshotModesAdvice } from '../../model/data/restore-point.js'
import { ageText, coversNames, isActive, sharesName, type Transfer } from '../../model/data/transfer.js'
import { describeData, shellName } from '../../model/data/volume.js'
import { transferReasonOf } from '../../model/legacy-text/transfer.js'
import { formatRoundedDuration } from '../../model/nodes/host-measures.js'
import { describeTransferReason, isPlannedWait } from '../../model/reasons/transfer.js'
import { namespaceOf } from '../../model/tenants/namespace.js'
import { activeTransferOf, copiesOf, newestGoodCopyOf, nodeOfCopy } from '../../protocol/store/resources/transfer/queries.js'
import { namespaceOfData, volumeOwnerOf } from '../../protocol/store/resources/volume/queries.js'
import { endOfFiller, endOfQuota, endOfUnmeasured, findDisks, findEarlierData, findUnmeasured } from './disks/problems.js'
import { endOfMissedData, findMissedData } from './slots/problems.js'
import { endOfSnapshotCost, findSnapshotCosts } from './snapshot-problems.js'
import { isTooCostly } from './transfers/snapshot-costs.js'

/** The person who asked for a move or a restore has seen its failure, so it is listed only this long. */
const failedTransferMs = 600_000
/** A move may wait for weeks behind a manual canary. A wait for a sibling's restart is mostly over within this time. */
const heldTransferMs = 5_000

export const volumeProblems = {
  finders: [
    findTransfers,
    findUnreachableSnapshots,
    findSnapshotCosts,
    findDisks,
    findUnmeasured,
    findEarlierData,
    findMissedData,
  ],
  endings: {
    volume: endOfVolume,
    copies: endOfCopies,
    snapshotPause: endOfSnapshotCost,
    snapshotSpace: endOfSnapshotCost,
    missedData: endOfMissedData,
    disk: endOfFiller,
    volumeBytes: endOfQuota,
    namespace: () => closedBecause('the data was adopted or deleted, or its node was removed'),
  },
}

function* findTransfers(context: ProblemContext): Generator<FoundProblem> {
  // Skip the temporary snapshots of off-site backups. A backup reports its own failures, and does not count as a scheduled
  // snapshot.
  const transfers = [...context.view.transfers()].filter((each) => !isBackupCopy(each))
  const schedules = schedulesOf(context.view)
  const explained = new Set<string>()
  for (const transfer of transfers) {
    const isSuperseded = (later: Transfer): boolean =>
      later.startedAtMs > transfer.startedAtMs &&
      (transfer.kind === 'copy' ? coversNames : sharesName)(later, transfer) &&
      (transfer.kind === 'copy' ? later.kind === 'copy' && later.phase === 'done' : later.kind !== 'copy')
    const problem = transferProblem(context, transfer, schedules)
    if (problem === undefined || transfers.some(isSuperseded)) continue
    if (problem.kind === 'copies') for (const name of transfer.names) explained.add(name)
    yield problem
  }
  for (const [name, schedule] of overdueCopies(context.view, context.wallMs))
    if (!explained.has(name)) yield overdueSnapshotProblem(context, name, schedule)
}

/** Finds the transfers whose nodes respond, but copy nothing. */
export function* findStuckTransfers({ view, nowMs }: ProblemContext, passes: WorkProgress): Generator<FoundProblem> {
  for (const { id, forMs } of passes.stuck()) {
    const transfer = view.transfer(id)
    if (transfer === undefined) continue
    const { kind, names, to } = transfer
    const ends = endsOf(transfer)
    yield {
      id: `volume/${names[0]}/${kind}`,
      kind: 'volume',
      severity: 'warning',
      title: `The ${kind} of the ${dataOf(transfer)} to ${to.nodeName} makes no progress`,
      detail: `nothing was copied for ${formatRoundedDuration(forMs)}`,
      remedy: `check the storage and kernel log (dmesg) of ${listSome([...new Set(ends.map(({ nodeName }) => nodeName))])}; see skein volume transfers`,
      scope: namespaceOf(transfer),
      sinceMs: nowMs - forMs,
      causes: ends.map(({ node }) => nodeProblemId(node)),
    }
  }
}

function dataOf({ names: [name = ''], namespace }: Transfer): string {
  return `${describeData(name)}${namespace === undefined ? '' : ` in namespace ${namespace}`}`
}

function overdueSnapshotProblem(
  { view, nowMs }: ProblemContext,
  name: string,
  { service, node }: SlotSnapshotSchedule,
): FoundProblem {
  const transfer = activeTransferOf(view, [name])
  return {
    id: `copies/${name}/overdue`,
    kind: 'copies',
    severity: 'warning',
    title: `The scheduled snapshot of the ${describeData(name)}${service.namespace ? ` in namespace ${service.namespace}` : ''} is overdue`,
    detail: joinNonEmpty(newestCopyMessage(view, name, nowMs), transfer && `a ${transfer.kind} is under way`, transfer?.reason),
    remedy: transfer ? 'see skein volume transfers' : `run skein volume snapshot create ${shellName(name)}`,
    scope: namespaceOf(service),
    service: service.id,
    causes: [nodeProblemId(node), `copies/${name}/away`],
  }
}

function newestCopyMessage(view: ProblemContext['view'], name: string, nowMs: number): string {
  const newest = newestGoodCopyOf(view, name)
  return newest === undefined ? 'there is no snapshot' : `the newest snapshot is ${ageText(nowMs - newest.atMs)} old`
}

function transferProblem(
  { view, nowMs }: ProblemContext,
  transfer: Transfer,
  schedules: readonly SlotSnapshotSchedule[],
): FoundProblem | undefined {
  const { kind, phase, names, to, phaseAtMs, scheduledAtMs } = transfer
  const cause = transferReasonOf(transfer)
  const reason = cause === undefined ? '' : describeTransferReason(cause)
  const [name = ''] = names
  const data = dataOf(transfer)
  const common = { severity: 'warning', scope: namespaceOf(transfer), sinceMs: phaseAtMs, detail: reason } as const
  if (scheduledAtMs !== undefined) {
    const service = phase === 'failed' ? schedules.find((each) => coversNames(transfer, each))?.service : undefined
    if (service === undefined) return undefined
    return {
      ...common,
      id: `copies/${name}`,
      kind: 'copies',
      title: `The scheduled snapshot of the ${data} has failed`,
      detail: joinNonEmpty(
        reason,
        Boolean(transfer.shortage?.deleted) && 'the oldest scheduled snapshots were deleted to make space',
        newestCopyMessage(view, name, nowMs),
      ),
      remedy: joinNonEmpty(
        `fix the cause, then run skein volume snapshot create ${shellName(name)}`,
        isTooCostly(transfer) && `or ${snapshotModesAdvice}`,
      ),
      service: service.id,
    }
  }
  const volume = { ...common, id: `volume/${name}/${kind}`, kind: 'volume', remedy: 'see skein volume transfers' } as const
  if (phase === 'failed' && nowMs - phaseAtMs < failedTransferMs)
    return {
      ...volume,
      title: `The ${kind} of the ${data} to ${to.nodeName} has failed`,
      remedy: 'fix the cause, and repeat the command',
    }
  const absent = endsOf(transfer).filter(({ node }) => view.node(node)?.state === 'down')
  if (!isActive(transfer)) return undefined
  if (absent.length === 0) {
    const isHeld = phase === 'copying' && isPlannedWait(cause) && nowMs - phaseAtMs >= heldTransferMs
    if (!isHeld || !schedules.some((each) => sharesName(each, transfer))) return undefined
    return { ...volume, title: `The ${kind} of the ${data} to ${to.nodeName} waits, and holds up its scheduled snapshots` }
  }
  const causes = absent.map(({ node }) => nodeProblemId(node))
  return { ...volume, title: `The ${kind} of the ${data} to ${to.nodeName} waits`, sinceMs: undefined, causes }
}

function newestTransfer({ view }: ProblemContext, name: string, kind: string): Transfer | undefined {
  const all = [...view.transfers()].filter((each) => each.kind === kind && each.names.includes(name) && !isBackupCopy(each))
  return all.sort((a, b) => a.startedAtMs - b.startedAtMs).at(-1)
}

function endOfVolume(context: ProblemContext, subject: string): ProblemOutcome {
  // The name of a directory has slashes too.
  const [, name = '', kind = ''] = /^(.*)\/(\w+)$/s.exec(subject) ?? []
  if (kind === 'unmeasured') return endOfUnmeasured(context, name)
  const transfer = newestTransfer(context, name, kind)
  if (transfer?.phase === 'done') return recovered
  if (transfer !== undefined && isActive(transfer)) return unknownBecause(`a ${kind} is under way`)
  return closedBecause(`the ${kind} was ${transfer?.phase === 'cancelled' ? 'cancelled' : 'not repeated'}`)
}

function endOfCopies(context: ProblemContext, subject: string, sinceMs: number): ProblemOutcome {
  const { view } = context
  const name = view.volume(subject) ? subject : subject.replace(/\/(away|overdue)$/, '')
  if (volumeOwnerOf(view, name) === undefined) return closedBecause('the data was removed')
  if (subject === `${name}/away`) return copiesOf(view, name).length > 0 ? recovered : closedBecause('its snapshots were removed')
  const copy = newestTransfer(context, name, 'copy')
  const copiedAtMs = copy?.phase === 'done' ? copy.phaseAtMs : (newestGoodCopyOf(view, name)?.atMs ?? 0)
  if (copiedAtMs >= sinceMs) return recovered
  if (!schedulesOf(view).some(({ names }) => names.includes(name))) return closedBecause('the data no longer has a schedule')
  if (copy === undefined || copy.phase === 'done') return closedBecause('by the present schedule, no snapshot is due')
  return unknownBecause('no snapshot has succeeded since', subject === name ? undefined : `copies/${name}`)
}

/** Finds volumes whose snapshots are all on nodes that are down or gone. */
function* findUnreachableSnapshots({ view }: ProblemContext): Generator<FoundProblem> {
  const copied = new Set([...view.dataCopies()].flatMap(({ kind, names }) => (kind === 'copy' ? names : [])))
  for (const name of copied) {
    const [owner, copies] = [volumeOwnerOf(view, name), copiesOf(view, name)]
    const holders = copies.map((copy) => nodeOfCopy(view, copy))
    if (owner === undefined || copies.length === 0 || holders.some((node) => node !== undefined && node.state !== 'down'))
      continue
    const scope = namespaceOfData(view, name)
    yield {
      id: `copies/${name}/away`,
      kind: 'copies',
      severity: 'warning',
      title: `No snapshot of the ${describeData(name)} can be reached`,
      detail: `the snapshots are on ${listSome([...new Set(copies.map(({ nodeName }) => nodeName))])}`,
      remedy: `run skein volume snapshot create ${shellName(name)}`,
      scope,
      causes: holders.flatMap((node) => (node === undefined ? [] : nodeProblemId(node.id))),
    }
  }
}
