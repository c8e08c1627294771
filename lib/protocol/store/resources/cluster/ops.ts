/**
 * The Raft log operations on the single cluster record: creating it at bootstrap (`cluster.found`), and changing its settings,
 * its root certificates and join tokens (`access`), and its feature level. Every manager applies them deterministically.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, bytes, natural, number, object, oneOf, optional, type Reader, string } from '../../../../base/wire/decode.js'
import { supports } from '../../../../model/capabilities.js'
import { checkClusterSettings } from '../../../../model/cluster.js'
import { levelOf } from '../../../../model/level.js'
import type { Access } from '../../../../model/nodes/access.js'
import type { ClusterKey, Keyring } from '../../../../model/nodes/keyring.js'
import { raisedFenceBase } from '../../fences.js'
import { operation } from '../../operation.js'
import { recoverLeases } from '../lease/ops.js'
import { keepOneManager } from '../node/ops.js'
import { freezeBlocks } from '../routed/ops.js'
import { assumeImageVolumes, bindPathsInUse } from '../volume/legacy/backfill.js'

const settings = object({ heartbeatMs: number, graceFactor: number, pauseToleranceMs: number, taskHistory: number })

/** A missing property is decoded as an explicit `undefined`, so that the stored record has every property. */
const maybeBytes: Reader<Uint8Array | undefined> = (value, path) =>
  value === undefined || value === null ? undefined : bytes(value, path)

const clusterKey = object({ id: natural, secret: bytes, removals: natural })

const maybeKey: Reader<ClusterKey | undefined> = (value, path) =>
  value === undefined || value === null ? undefined : clusterKey(value, path)

const keyring = object({ previous: maybeKey, primary: clusterKey, next: clusterKey, rotatedAtMs: natural })

const maybeKeyring: Reader<Keyring | undefined> = (value, path) =>
  value === undefined || value === null ? undefined : keyring(value, path)

const access: Reader<Access> = object({
  roots: array(object({ certificate: bytes, cross: maybeBytes, key: maybeBytes, state: oneOf('trusted', 'retired') })),
  tokens: object({ manager: bytes, worker: bytes }),
  revoked: array(string),
  keyring: maybeKeyring,
})

export const clusterOps = {
  'cluster.found': operation({ fields: { id: string, access, settings } }, (draft, { id, access, settings }) => {
    const { cluster } = draft.tables
    if (cluster !== undefined) {
      const message = `the cluster is founded already, as ${cluster.id}; join it instead`
      throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'cluster', name: cluster.id })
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
  }),
  'cluster.settings': operation({ fields: { settings } }, (draft, { settings }) => {
    const { cluster } = draft.tables
    if (cluster === undefined)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'there is no cluster yet; found one first', {
        what: 'cluster',
        reason: 'starting',
      })
    draft.write({
      kind: 'cluster',
      key: '',
      record: { ...cluster, settings: checkClusterSettings(settings), version: draft.version },
    })
  }),
  'cache.configure': operation({ fields: { cacheBytes: natural } }, (draft, { cacheBytes }) => {
    const { cluster } = draft.tables
    if (cluster !== undefined)
      draft.write({ kind: 'cluster', key: '', record: { ...cluster, cacheBytes, version: draft.version } })
  }),
  /** Follows the `cluster.access` that replaces the token. */
  'cluster.tokenRotated': operation(
    { fields: { role: oneOf('manager', 'worker'), wallMs: natural } },
    (draft, { role, wallMs }) => {
      const { cluster } = draft.tables
      const time = role === 'manager' ? { managerTokenAtMs: wallMs } : { workerTokenAtMs: wallMs }
      if (cluster !== undefined) draft.write({ kind: 'cluster', key: '', record: { ...cluster, ...time } })
    },
  ),
  /** Refused if the cluster record changed since `ifVersion`, because new roots and tokens are derived from the previous ones. */
  'cluster.access': operation({ fields: { access, ifVersion: natural } }, (draft, { access, ifVersion }) => {
    const { cluster } = draft.tables
    if (cluster === undefined)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'there is no cluster yet; found one first', {
        what: 'cluster',
        reason: 'starting',
      })
    if (cluster.version !== ifVersion) {
      const message = `the cluster’s record changed since version ${ifVersion}, now at ${cluster.version}; read it again`
      throw new SkeinError('ERR_SKEIN_VERSION_CONFLICT', message, {
        expected: ifVersion,
        current: { id: cluster.id, version: cluster.version },
      })
    }
    draft.write({ kind: 'cluster', key: '', record: { ...cluster, access, version: draft.version } })
  }),
  /**
   * Records that all managers support this level. A level below the cluster's changes nothing.
   * Keeps the record's version, so that raising the level never causes a version conflict.
   */
  'cluster.level': operation(
    {
      fields: {
        level: natural,
        /** From level 5 on. The number of managers that bootstrapped the cluster. */
        expect: optional(natural),
        /** From level 5 on. Fencing tokens start above those of any cluster that ended before this wall time. */
        fencesFromMs: optional(number),
      },
    },
    (draft, { level, expect, fencesFromMs }) => {
      const { cluster, counters } = draft.tables
      if (cluster === undefined || level <= levelOf(cluster)) return
      draft.write({ kind: 'cluster', key: '', record: { ...cluster, level, ...(expect !== undefined && { expect }) } })
      // With `volumeMarks`, the cluster records which node has the data of host paths, and which services have data in their
      // image's VOLUMEs. Fill that in for existing services.
      if (!supports(cluster, 'volumeMarks') && supports(level, 'volumeMarks')) {
        bindPathsInUse(draft)
        assumeImageVolumes(draft)
      }
      // From level 3 on there may be leases, which a new base would end.
      if (fencesFromMs === undefined || supports(cluster, 'leases')) return
      draft.write({
        kind: 'counters',
        key: '',
        record: { ...counters, fenceBase: raisedFenceBase(counters.fenceBase, fencesFromMs) },
      })
    },
  ),
  /**
   * Lets a service run during a rehearsal (a test restore, in which services are paused). Without `service`, ends the rehearsal.
   */
  'rehearsal.start': operation({ fields: { service: optional(string) } }, (draft, { service }) => {
    const { cluster } = draft.tables
    if (cluster?.rebuild?.started === undefined)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'this cluster is not a rehearsal, so nothing is paused', {
        what: 'rehearsal',
        reason: 'not-applicable',
      })
    const { started, ...rest } = cluster.rebuild
    const rebuild = service === undefined ? rest : { ...rest, started: [...new Set([...started, service])] }
    draft.write({ kind: 'cluster', key: '', record: { ...cluster, rebuild, version: draft.version } })
  }),
  /** Recovers from a permanent loss of quorum: removes every manager except `keep`, as `node.remove` does. */
  'cluster.recover': operation({ fields: { keep: string } }, (draft, { keep }) => {
    keepOneManager(draft, keep)
    // The surviving log may lack the last entries. Skip past the fencing tokens and cron runs that they may have issued, and
    // freeze the address blocks of routed networks until every node has caught up.
    recoverLeases(draft)
    freezeBlocks(draft)
  }),
}
