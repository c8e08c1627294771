/** Selects the rows and fields that go into a backup. Pure. */

import type { Cluster } from '../model/cluster.js'
import type { RegistryLogin } from '../model/image.js'
import { holdLabel } from '../model/level.js'
import type { Node } from '../model/node.js'
import { isOneOff } from '../model/one-off.js'
import type { Secret } from '../model/secret.js'
import type { Service } from '../model/service.js'
import { type Row, splitKey } from '../store/rows.js'

/**
 * Yields services with their kept specs, keys, secrets, configs, networks, state machines, settings, and node labels and availability. Tasks,
 * certificates, tokens, roots, leases and answered requests only apply to the old cluster and are dropped.
 * @param rows In snapshot order: a service comes before its dependent rows.
 * @param openSecret Returns a secret's plaintext. The backup is sealed with its own key.
 */
export function* keptRows(rows: Iterable<Row>, openSecret: (secret: Secret | RegistryLogin) => Uint8Array): Generator<Row> {
  const specVersions = new Map<string, readonly number[]>()
  for (const row of rows) {
    if (row.record === undefined) continue
    switch (row.kind) {
      case 'cluster':
        yield { ...row, record: settingsOf(row.record) }
        break
      case 'node': {
        const record = operatorFieldsOf(row.record)
        if (record !== undefined) yield { ...row, record }
        break
      }
      case 'service':
        // A backup holds no tasks, so a one-off job or the last scheduled run would run again.
        if (isOneOff(row.record.spec)) break
        yield { ...row, record: withoutRunUnderWay(row.record) }
        specVersions.set(
          row.key,
          [row.record, ...(row.record.kept ?? [])].map(({ specVersion }) => specVersion),
        )
        break
      case 'spec': {
        const [service, version] = splitKey(row.key)
        if (specVersions.get(service)?.includes(version)) yield row
        break
      }
      // Without the slot rows, the new cluster would reuse task ids of the old cluster.
      case 'slot':
        if (specVersions.has(splitKey(row.key)[0])) yield row
        break
      case 'registry':
        yield { ...row, record: { ...row.record, sealed: openSecret(row.record) } }
        break
      case 'secret':
        yield { ...row, record: { ...row.record, sealed: openSecret(row.record) } }
        break
      case 'kv':
        if (row.record.lease === undefined) yield row
        break
      case 'config':
      case 'volume':
      case 'network':
      case 'machine':
      case 'piece':
      case 'page':
        yield row
        break
      case 'counters':
        if (row.record.fenceBase !== undefined) yield { ...row, record: { ...row.record, nextHandle: 1, requests: 0 } }
        break
      case 'lease':
      case 'claim':
      case 'duty':
      case 'event':
      case 'task':
      case 'request':
        break
    }
  }
}

function withoutRunUnderWay(service: Service): Service {
  const { spec, runs } = service
  return {
    ...service,
    ...(spec.mode?.schedule && { restartedVersion: undefined }),
    ...(runs && { runs: runs.filter(({ state }) => state !== 'running') }),
  }
}

function settingsOf({ id, createdAtMs, settings, version, level }: Cluster): Cluster {
  const empty = new Uint8Array()
  const access = { roots: [], tokens: { manager: empty, worker: empty }, revoked: [], keyring: undefined }
  const lists = { removedNodes: [], removedRaftIds: [], demotedNodes: [], formerNodes: [] }
  return { id, createdAtMs, access, settings, version, level, ...lists }
}

/** The node's operator-set fields. Undefined if the node is active and has no labels. */
function operatorFieldsOf(node: Node): Node | undefined {
  const { id, name, role, createdAtMs, stateAtMs, version, isOwnAvailability } = node
  // A node that drained itself for a stop reactivates itself on restart. In the new cluster it could not.
  const availability = isOwnAvailability === true ? 'active' : node.availability
  // The hold label only concerns the releases of the old cluster's managers.
  const labels = Object.fromEntries(Object.entries(node.labels).filter(([key]) => key !== holdLabel))
  if (availability === 'active' && Object.keys(labels).length === 0) return undefined
  const nothing = { raftId: undefined, certificate: undefined, description: undefined, becoming: undefined }
  const unsaid = { isEphemeral: undefined, isOwnAvailability: undefined }
  const state = { address: '', state: 'down' as const, message: '', stateAtMs }
  return { id, name, role, availability, labels, createdAtMs, version, ...state, ...nothing, ...unsaid }
}
