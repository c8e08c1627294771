/** Applies operations on the cluster record. Pure. */
import { SkeinError } from '../../../base/errors.js'
import { checkClusterSettings } from '../../../model/cluster.js'
import type { Op } from '../../../model/command.js'
import { levelOf } from '../../../model/level.js'
import { marksLevel } from '../../../model/volume.js'
import type { Draft } from '../../draft.js'
import { raisedFenceBase } from '../../fences.js'
import { assumeImageVolumes, bindPathsInUse } from '../volume/ops.js'

type OpOf<Name extends Op['op']> = Extract<Op, { op: Name }>

export function foundCluster(draft: Draft, { id, access, settings }: OpOf<'cluster.found'>): void {
  const { cluster } = draft.tables
  if (cluster !== undefined) {
    const words = `the cluster is founded already, as ${cluster.id}; join it instead`
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', words, { kind: 'cluster', name: cluster.id })
  }
  const record = {
    id,
    createdAtMs: draft.atMs,
    access,
    settings: checkClusterSettings(settings),
    removedNodes: [],
    removedRaftIds: [],
    version: draft.version,
    demotedNodes: [],
    formerNodes: [],
    level: undefined,
  }
  draft.write({ kind: 'cluster', key: '', record })
}

export function setClusterSettings(draft: Draft, { settings }: OpOf<'cluster.settings'>): void {
  const { cluster } = draft.tables
  if (cluster === undefined)
    throw new SkeinError('ERR_SKEIN_PRECONDITION', 'there is no cluster yet; found one first', { what: 'cluster' })
  draft.write({
    kind: 'cluster',
    key: '',
    record: { ...cluster, settings: checkClusterSettings(settings), version: draft.version },
  })
}

/** Keeps the record's version, so that raising the level never causes a version conflict. */
export function raiseLevel(draft: Draft, { level, expect, fencesFromMs }: OpOf<'cluster.level'>): void {
  const { cluster, counters } = draft.tables
  if (cluster === undefined || level <= levelOf(cluster)) return
  draft.write({ kind: 'cluster', key: '', record: { ...cluster, level, ...(expect !== undefined && { expect }) } })
  if (levelOf(cluster) < marksLevel && level >= marksLevel) {
    bindPathsInUse(draft)
    assumeImageVolumes(draft)
  }
  // From level 3 on there may be leases, which a new base would end.
  if (fencesFromMs === undefined || levelOf(cluster) >= 3) return
  draft.write({
    kind: 'counters',
    key: '',
    record: { ...counters, fenceBase: raisedFenceBase(counters.fenceBase, fencesFromMs) },
  })
}

export function setAccess(draft: Draft, { access, ifVersion }: OpOf<'cluster.access'>): void {
  const { cluster } = draft.tables
  if (cluster === undefined)
    throw new SkeinError('ERR_SKEIN_PRECONDITION', 'there is no cluster yet; found one first', { what: 'cluster' })
  if (cluster.version !== ifVersion) {
    const words = `the cluster’s record changed since version ${ifVersion}, now at ${cluster.version}; read it again`
    throw new SkeinError('ERR_SKEIN_VERSION_CONFLICT', words, {
      expected: ifVersion,
      current: { id: cluster.id, version: cluster.version },
    })
  }
  draft.write({ kind: 'cluster', key: '', record: { ...cluster, access, version: draft.version } })
}
