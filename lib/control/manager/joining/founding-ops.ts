/**
 * The first Raft command of a new cluster. It creates the records of the cluster and of the managers that bootstrap it (the
 * founders).
 */
import { minimumLevel, releaseLevel } from '../../../base/version.js'
import { defaultClusterSettings } from '../../../model/cluster.js'
import type { Op } from '../../../protocol/store/command.js'
import { type LevelOpInput, levelOp } from '../controllers/level-op.js'
import type { FoundingRecords } from '../options.js'
import { certificateFields } from './join-server.js'

export function foundingOps(
  cluster: string,
  { access, members }: FoundingRecords,
  fields: Pick<LevelOpInput, 'wallMs' | 'expect'>,
): readonly Op[] {
  const isEphemeral = members.some((member) => member.isEphemeral === true)
  return [
    { op: 'cluster.found', id: cluster, access, settings: defaultClusterSettings },
    // Among several founders, one may run the last release. The level controller then goes on from the minimum.
    levelOp(members.length === 1 ? releaseLevel : minimumLevel, { ...fields, isEphemeral }),
    ...members.flatMap(({ certificate, ...member }) => [
      { op: 'node.create', role: 'manager', ...member } as const,
      { op: 'node.certify', id: member.id, ...certificateFields(certificate, access) } as const,
    ]),
  ]
}
