/**
 * Checks a restore's snapshot and the target's disk space before any task stops, and chooses the safeguards that fit. There are
 * two: staging the snapshot on the target first (`isStaged`), and taking an undo snapshot of the data to be overwritten
 * (`saved`).
 */

import { timerMaxMs } from '../../../base/clock.js'
import { formatMemory } from '../../../base/text/size-text.js'
import { type RestoreSpace, spaceForRestore } from '../../../control/orchestrator/volumes/restore-space.js'
import { noUndoWarning } from '../../../model/data/restore.js'
import type { DataCopy, Transfer, TransferPlan } from '../../../model/data/transfer.js'
import { describeData, shellName } from '../../../model/data/volume.js'
import { nodeOfCopy } from '../../../protocol/store/resources/transfer/queries.js'
import type { DataPlace, DataSurvey } from '../../../runtime/drivers/engine-data.js'
import { inspectTimeoutMs, type TransferDeps, transferError } from './begin.js'
import { originOf, routeOf } from './locations.js'
import { visibleLocations } from './seen-data.js'

/** @param present The sources whose data the restore overwrites. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export async function withSafeguards(deps: TransferDeps, plan: TransferPlan, present: readonly string[]): Promise<TransferPlan> {
  const {
    from,
    to,
    names: [name = ''],
  } = plan
  const places = originOf(plan)
  const inspections = await deps.engines.call(from.node, 'lookAtData', { places }, inspectTimeoutMs)
  if (inspections.some(({ state }) => state === 'missing')) throw copyIsGone(plan)
  if (present.length === 0) return plan
  const bound = present.map((source) => ({ source }))
  const [copy, target] = await Promise.all([surveyData(deps, from.node, plan, places), surveyData(deps, to.node, plan, bound)])
  if (copy?.places.includes(null)) throw copyIsGone(plan)
  // A "stranger" is a running container that mounts the data, and is not a task of that node.
  if (target?.stranger !== undefined)
    throw transferError(`the container ${target.stranger} on ${to.nodeName} uses the ${describeData(name)}; stop it first`)
  const { fits = 'everything', lackingBytes = 0 } = restoreSpaceOf(deps, plan, present, [copy, target]) ?? {}
  const lack = `${to.nodeName} needs ${formatMemory(lackingBytes)} more disk space`
  if (fits === 'nothing')
    throw transferError(
      `the ${describeData(name)} is unchanged, because the disk is full: ${lack} for the new data; free some space there`,
    )
  const mayStage = fits === 'everything' || fits === 'no-undo'
  const maySave = fits === 'everything' || fits === 'unstaged'
  const consequence = maySave ? 'the earlier data is put back' : 'the tasks wait for it'
  const unstaged = `there is not enough disk space to fetch the snapshot before the tasks stop; if ${from.nodeName} is lost meanwhile, ${consequence}`
  const warnings = [...(maySave ? [] : [noUndoWarning(lack)]), ...(mayStage ? [] : [unstaged])]
  const safeguards = { isStaged: mayStage && from.node !== to.node, saved: maySave ? present : [] }
  return { ...plan, safeguards, ...(warnings.length > 0 && { warnings }) }
}

/**
 * Called when the undo snapshot has run out of space. Returns a message if the new data would not fit even without it. The first
 * measurement may have timed out, or the disk may have filled since.
 */
export async function lackWithoutUndo(deps: TransferDeps, transfer: Transfer, signal: AbortSignal): Promise<string | undefined> {
  const [save, write] = [routeOf(transfer), routeOf({ ...transfer, leg: 'write' })]
  const walk = (node: string, locations: readonly DataPlace[]) =>
    surveyData(deps, node, transfer, locations, { withinMs: timerMaxMs, signal })
  const { to, safeguards: { saved = [] } = {} } = transfer
  const [copy, target, undo] = await Promise.all([
    walk(write.from.node, write.sent),
    walk(to.node, save.sent),
    walk(to.node, save.received),
  ])
  const { fits, lackingBytes = 0 } = restoreSpaceOf(deps, transfer, saved, [copy, target]) ?? {}
  const moreBytes = (undo?.places ?? []).reduce((left, location) => left - (location?.usedBytes ?? 0), lackingBytes)
  if (fits !== 'nothing' || moreBytes <= 0) return undefined
  return `${to.nodeName} needs ${formatMemory(moreBytes)} more disk space for the new data; free some space there`
}

/**
 * Verifies a snapshot's checksum by reading all of it, and describes any damage. Retired volumes and copies that expire have no
 * checksum.
 */
export async function damageOf(
  { store, engines }: TransferDeps,
  copy: DataCopy,
  places: readonly DataPlace[],
  signal?: AbortSignal,
): Promise<string | undefined> {
  const node = nodeOfCopy(store.view(), copy)
  if (copy.expiresAtMs !== undefined || copy.retired || node === undefined) return undefined
  const reason = await engines.call(node.id, 'checkCopy', { places }, timerMaxMs, signal)
  return reason === null ? undefined : `the snapshot ${copy.id} on ${node.name} fails its check: ${reason}`
}

/** Measures the data and its disk. Undefined if the node does not finish in time; any problem then shows during the copy. */
export async function surveyData(
  deps: TransferDeps,
  id: string,
  { names }: TransferPlan,
  input: readonly DataPlace[],
  { withinMs = inspectTimeoutMs, signal }: { readonly withinMs?: number; readonly signal?: AbortSignal } = {},
): Promise<DataSurvey | undefined> {
  if (deps.store.view().node(id) === undefined) return undefined
  const sendRequest = async (overdue: AbortSignal): Promise<DataSurvey> => {
    const { places } = await visibleLocations(deps, { node: id, names }, input, signal ?? overdue)
    return await deps.engines.call(id, 'surveyData', { places }, withinMs, signal ?? overdue)
  }
  return await deps.engines.within(withinMs, sendRequest).catch(() => undefined)
}

/** Undefined if a size is unknown. A copy that could not be surveyed counts with its recorded size, if it has one part. */
function restoreSpaceOf(
  { store }: TransferDeps,
  plan: TransferPlan,
  present: readonly string[],
  [copy, target]: readonly (DataSurvey | undefined)[],
): RestoreSpace | undefined {
  const { kind, sources = [], sizeBytes = 0 } = store.view().dataCopy(plan.spare ?? '') ?? {}
  if (target === undefined || (copy === undefined && sources.length !== 1)) return undefined
  const { places, engineDisk, startBytes = 0 } = target
  const parts = plan.parts.map(({ source }, index) => {
    const { usedBytes: oldBytes = 0, disk = engineDisk } = places[present.indexOf(source)] ?? {}
    return { oldBytes, newBytes: copy?.places[index]?.usedBytes ?? sizeBytes, disk }
  })
  const freedBytes = kind === 'upload' ? sizeBytes : 0
  return spaceForRestore({ parts, engineDisk, isRemote: plan.from.node !== plan.to.node, startBytes: startBytes - freedBytes })
}

function copyIsGone({ spare, from, names: [name = ''] }: TransferPlan): Error {
  const hint = `choose another of \`skein volume snapshot ls ${shellName(name)}\` with --copy`
  return transferError(`the snapshot ${spare} is gone from ${from.nodeName}, so the ${describeData(name)} is unchanged; ${hint}`)
}
