/**
 * Messages that tell a user what an operation, such as a drain, does to a task's data (its "fate"), and how to recover the data.
 * A `StorageLocation` is one path in the task, with the kind of storage behind it. Its `data` is set if the cluster records which
 * node has it. The fate `named` means that the data is left behind and the user is told. A retired volume is one that no task
 * uses any more, and that is kept for a limited time.
 */

import type { ResolvedServiceSpec } from '../spec/service.js'
import { type Fate, fateOf } from './fates.js'
import { type PlaceKind, type StorageLocation, storageLocationsOf } from './storage-locations.js'
import { bindCommand } from './volume.js'

/** Sockets and devices, temporary storage and read-only uploads hold nothing that a user would miss. */
const unreported: readonly PlaceKind[] = ['system', 'scratch', 'upload']

export function isReported({ kind }: StorageLocation): boolean {
  return !unreported.includes(kind)
}

export function describeLocation({ kind, target, ...location }: StorageLocation): string {
  const source = location.ownSource ?? location.source
  if (kind === 'anonymous' || kind === 'compose-anonymous') return `the anonymous volume at ${target}`
  return kind === 'process' || kind === 'unknown' || source.endsWith(` ${target}`) ? source : `${source} at ${target}`
}

const listRetiredHint = '`skein volume snapshot ls --retired` lists it'

/** @param node The name of the node that has the data. */
export function dataOutcomeMessage(location: StorageLocation, fate: Exclude<Fate, 'kept'>, node: string): string {
  const what = describeLocation(location)
  const messages: Record<typeof fate, string> = {
    moved: `${what} moves off ${node} with its task`,
    waits: `${what} stays on ${node}, and its task waits for that node${waitAdvice(location)}`,
    named: `${what} stays on ${node}, and the next task starts without its data; ${location.data ? listRetiredHint : recoveryAdvice(location, node)}`,
    retired: `${what} is kept on ${node} for 7 days, unless it is empty or disk space is short; ${listRetiredHint}`,
    erased: `${what} on ${node} is deleted`,
  }
  return messages[fate]
}

export function idleJobMessage(location: StorageLocation, node: string): string {
  return `${describeLocation(location)} stays on ${node}, and a later run of the job would need that node${waitAdvice(location)}`
}

export function shortRetirementMessage(location: StorageLocation, node: string): string {
  return `${describeLocation(location)} is kept on ${node} for one day at most, because it is larger than a tenth of its disk; ${listRetiredHint}`
}

function waitAdvice({ kind, data }: StorageLocation): string {
  if (kind !== 'database' || data === undefined) return ''
  return `; drain with --move-volumes, or start empty with \`${bindCommand(data.name)} --empty\``
}

function recoveryAdvice({ kind }: StorageLocation, node: string): string {
  return kind === 'process'
    ? 'the node saves what it has written under tasks/code/written'
    : `copy it, or run the task on ${node} again`
}

/**
 * The warning of a deploy about the image's VOLUME paths, if any deserves one.
 * @param isHeld Other data, or the service's mode, keeps the tasks on their nodes.
 */
export function imageWarning(
  locations: readonly StorageLocation[],
  { isHeld }: { readonly isHeld: boolean },
): string | undefined {
  const warningFor = (kind: PlaceKind, fate: string): string | undefined => {
    const paths = locations.flatMap((location) => (location.kind === kind ? location.target : []))
    const advice = 'mount a named volume there to keep its data'
    return paths.length === 0 ? undefined : `the image's VOLUME ${paths.slice(0, 5).join(', ')} ${fate}; ${advice}`
  }
  // `image` is a VOLUME at which nothing is mounted. `inner` is such a VOLUME inside another mount's path.
  const failoverWarning = isHeld
    ? undefined
    : warningFor('image', 'does not follow the task through a failover, unless it holds a single database')
  return failoverWarning ?? warningFor('inner', 'is no part of the mount around it, and is retired with the service')
}

/**
 * Compares the storage locations of two versions of a spec, and warns about written data that tasks will no longer see.
 * @param declared The image's VOLUME paths.
 */
export function remountWarnings(
  from: ResolvedServiceSpec,
  to: ResolvedServiceSpec,
  declared: readonly string[] = [],
): readonly string[] {
  const next = storageLocationsOf(to, declared)
  return storageLocationsOf(from, declared).flatMap((was) => {
    // Warn only about writable data that stays behind unused, and not about volumes that are retired.
    const isWritten = was.mount?.readOnly !== true && isReported(was) && fateOf(was, 'remount') !== 'retired'
    if (!isWritten || was.kind === 'process' || next.some(({ source }) => source === was.source)) return []
    const now = next.find(({ target }) => target === was.target)
    return `what tasks have written to ${was.target} stays in ${was.source}; ${now ? `they now get ${now.source}` : 'nothing is mounted there now'}`
  })
}
