/**
 * Declares the replicated store's single cluster record, which holds the root certificates, join tokens, settings, removed nodes
 * and feature level.
 */

import { bytes, number, oneOf, string } from '../../../../base/wire/decode.js'
import type { ClusterRecord, FormerNode } from '../../../../model/cluster.js'
import { levelOf } from '../../../../model/level.js'
import type { Access, Root } from '../../../../model/nodes/access.js'
import type { ClusterKey, Keyring } from '../../../../model/nodes/keyring.js'
import { count, counts, fields, list, listOr, maybe, openFields, plain, text, texts } from '../../forms.js'
import { defineResource, type EmitEvent, kindOfRow } from '../../resource.js'

const rootForm = fields<Root>({
  certificate: plain(bytes),
  cross: maybe(plain(bytes)),
  key: maybe(plain(bytes)),
  state: plain(oneOf('trusted', 'retired')),
})

const clusterKeyForm = fields<ClusterKey>({ id: count, secret: plain(bytes), removals: count })

const accessForm = fields<Access>({
  roots: list(rootForm),
  tokens: fields<Access['tokens']>({ manager: plain(bytes), worker: plain(bytes) }),
  revoked: texts,
  keyring: maybe(
    fields<Keyring>({ previous: maybe(clusterKeyForm), primary: clusterKeyForm, next: clusterKeyForm, rotatedAtMs: count }),
  ),
})

const clusterForm = openFields<ClusterRecord>({
  id: text,
  createdAtMs: count,
  access: accessForm,
  settings: fields<ClusterRecord['settings']>({
    heartbeatMs: count,
    graceFactor: plain(number),
    pauseToleranceMs: count,
    taskHistory: count,
  }),
  removedNodes: texts,
  removedRaftIds: counts,
  version: count,
  demotedNodes: listOr(text, []),
  formerNodes: listOr(fields<FormerNode>({ id: text, untilMs: count }), []),
  level: maybe(count),
})

/** `code` identifies the row on disk, `form` serialises it, and `events` derives entries of the event history from its changes. */
export const cluster = defineResource({
  kinds: {
    cluster: kindOfRow({
      code: 1,
      key: string,
      form: clusterForm,
      // A restore bootstraps a new cluster with these settings: see `features/backup/restored-tables`.
      backup: { save: settingsOf, restore: () => undefined },
      isWatched: true,
      events: describeCluster,
    }),
  },
  open() {
    let record: ClusterRecord | undefined
    return {
      tables: {
        cluster: {
          get: () => record,
          put(_key, now) {
            record = now
          },
          rows: (kind) => (record === undefined ? [] : [{ kind, key: '', record }]),
        },
      },
      view: {
        get cluster() {
          return record
        },
      },
    }
  },
})

/** The record as a backup holds it, without certificates, tokens or lists of nodes. */
function settingsOf({
  id,
  createdAtMs,
  settings,
  version,
  level,
  restoredFrom,
  cacheBytes,
  routedPool,
  expect,
}: ClusterRecord): ClusterRecord {
  const empty = new Uint8Array()
  const access = { roots: [], tokens: { manager: empty, worker: empty }, revoked: [], keyring: undefined }
  const lists = { removedNodes: [], removedRaftIds: [], demotedNodes: [], formerNodes: [] }
  return {
    id,
    createdAtMs,
    access,
    settings,
    version,
    level,
    ...lists,
    ...(restoredFrom && { restoredFrom }),
    ...(cacheBytes && { cacheBytes }),
    ...(routedPool && { routedPool }),
    ...(expect && { expect }),
  }
}

function describeCluster(was: ClusterRecord | undefined, now: ClusterRecord | undefined, emit: EmitEvent): void {
  if (now === undefined) return
  if (was === undefined) emit('cluster', 'created', now.id)
  else if (levelOf(was) !== levelOf(now)) emit('cluster', 'updated', now.id, `level ${levelOf(now)}`)
  else if (was.rebuild?.started && !now.rebuild?.started) emit('cluster', 'updated', now.id, 'the rehearsal has ended')
  else if (now.access.revoked[0] !== was.access.revoked[0]) emit('cluster', 'rotated', now.id, 'join token')
}
