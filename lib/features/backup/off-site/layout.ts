/**
 * The layout of off-site backups in a bucket or directory. Each backup (a "run") is a folder with a header (`head`), numbered
 * data objects and a manifest. Its state can be derived from a listing alone. See docs/reference/backup-format.md. Pure.
 */

import { sumBy } from '../../../base/values/sum.js'
import type { StoredRun } from '../../../protocol/contract/data/off-site.js'
import type { StoredObject } from './target.js'

export interface ListedBackup extends StoredRun {
  /** Keyed by the object's name within the backup's folder. */
  readonly objects: ReadonlyMap<string, StoredObject>
  /** The name of its manifest. */
  readonly manifest: string | undefined
}

export const runsFolder = 'runs/'
export const markerKey = 'skein-marker'
export const headName = 'head'
/** An empty object that a failed verification leaves. */
export const damagedName = 'damaged'
/** An empty object that exempts a finished run from retention. */
export const pinnedName = 'pinned'

const keyForm = /^runs\/((\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)-([0-9a-z]{12})-[0-9a-f]{6})\/([^/]+)$/
const manifestForm = /^manifest-(\d+)(-incomplete)?$/

export function runName(startedAtMs: number, cluster: string, random: string): string {
  return `${new Date(startedAtMs).toISOString().replace(/[-:]/g, '')}-${cluster}-${random}`
}

export function keyOf(run: string, name: string): string {
  return `${runsFolder}${run}/${name}`
}

export function objectName(number: number): string {
  return String(number).padStart(8, '0')
}

/** The name includes the number of data objects, so that a listing reveals lost objects without the passphrase. */
export function manifestName(objects: number, missingVolumes: number): string {
  return `manifest-${objects}${missingVolumes > 0 ? '-incomplete' : ''}`
}

/** Groups a listing's objects into backups, newest first. Keys that belong to no backup are ignored. */
export function runsIn(objects: readonly StoredObject[]): readonly ListedBackup[] {
  const runs = new Map<string, { cluster: string; startedAt: Date; objects: Map<string, StoredObject> }>()
  for (const object of objects) {
    const [, run = '', year, month, hour, minute, second, cluster = '', name = ''] = keyForm.exec(object.key) ?? []
    const startedAt = new Date(`${year}-${month}-${hour}:${minute}:${second}`)
    if (Number.isNaN(startedAt.getTime())) continue
    if (!runs.has(run)) runs.set(run, { cluster, startedAt, objects: new Map() })
    runs.get(run)?.objects.set(name, object)
  }
  return [...runs]
    .sort(([a], [b]) => (a < b ? 1 : -1))
    .map(([name, run]) => {
      const names = [...run.objects.keys()]
      const [manifest, count, isIncomplete] = names.map((each) => manifestForm.exec(each)).find(Boolean) ?? []
      const isComplete = names.filter((each) => /^\d+$/.test(each)).length >= Number(count) && names.includes(headName)
      const finished = !isComplete || names.includes(damagedName) ? 'damaged' : 'complete'
      const sizeBytes = sumBy(run.objects.values(), (each) => each.sizeBytes)
      const state = !manifest ? 'unfinished' : isIncomplete ? 'incomplete' : finished
      return { name, ...run, sizeBytes, manifest, state, ...(manifest && names.includes(pinnedName) && { isPinned: true }) }
    })
}

export function presentStoredRun({ objects: _, manifest: __, ...run }: ListedBackup): StoredRun {
  return run
}
