/** Decides whether an operator may make tasks leave a node, by a drain, a move or a change of labels, without `force`. Pure. */

import { SkeinError } from '../../base/errors.js'
import { type DataFate, fateOf } from '../data/fates.js'
import type { PlaceKind } from '../data/storage-locations.js'
import { type InNamespace, qualifiedName } from '../tenants/namespace.js'
import type { DrainedService, DrainRefusal } from './service-plan.js'

/** The tasks of a service that a dry run has taken off a node, and has found no other node for. */
export interface Stranding {
  readonly count: number
  /** Their data or their stack keeps them on the node, so moving that may free them. */
  readonly isTied: boolean
}

/**
 * The storage whose files the next task on the same node would get. An anonymous volume and a process's folder are new after
 * each update in any case.
 */
const lastingKinds: readonly PlaceKind[] = ['image', 'compose-anonymous', 'host', 'per-node']
const listedMax = 5

export function refusalOf(
  service: InNamespace & Pick<DrainedService, 'name' | 'unplaced'>,
  stranding: Stranding | undefined,
  data: readonly DataFate[],
): DrainRefusal | undefined {
  const name = qualifiedName(service, service.name)
  // A task that waits for its data leaves nothing behind, unless it moves with only a part of that data.
  const lasting = data.filter(({ kind }) => lastingKinds.includes(kind))
  const unmovable = data.find(isUnmovable)
  const left = lasting.find(({ fate }) => fate !== 'waits')
  if (stranding !== undefined && !(stranding.isTied && unmovable)) {
    const tasks = stranding.count === 1 ? 'a task' : `${stranding.count} tasks`
    const text = `no other node can run ${tasks} of ${name}${service.unplaced ? ` (${service.unplaced.why})` : ''}`
    return { reason: 'stranded', text, isMovable: stranding.isTied }
  }
  const lost = stranding === undefined ? left && (unmovable ?? left) : unmovable
  return lost && separation(lost)
}

/** For a move of volumes, which takes their tasks along. @param data The fates of those tasks' data in a `move`. */
export function moveRefusals(data: readonly DataFate[]): readonly DrainRefusal[] {
  return data.filter(isUnmovable).map(separation)
}

function isUnmovable(data: DataFate): boolean {
  return lastingKinds.includes(data.kind) && fateOf(data, 'move') !== 'moved'
}

function separation(data: DataFate): DrainRefusal {
  const text = `${qualifiedName(data, data.service)}.${data.slot} would be separated from its files in ${data.target}`
  return { reason: 'data-left', text, isMovable: !isUnmovable(data) }
}

/**
 * @param change What is refused, such as `the drain of h1`.
 * @param canMove The command has the option `moveVolumes`, and it is not set.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if there is a refusal
 */
export function rejectEviction(change: string, refusals: readonly DrainRefusal[], { canMove = false } = {}): void {
  const [first] = refusals
  if (first === undefined) return
  const texts = refusals.slice(0, listedMax).map(({ text }) => text)
  if (refusals.length > listedMax) texts.push(`${refusals.length - listedMax} more services are affected`)
  const move =
    canMove && refusals.every(({ isMovable }) => isMovable) ? '--move-volumes (moveVolumes) moves the data first, and ' : ''
  const message = `${change} is refused: ${texts.join('; ')}; ${move}--force (force) goes ahead anyway`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'node', reason: first.reason })
}
