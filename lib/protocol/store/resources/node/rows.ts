/**
 * Defines the node table of the managers' replicated store: how a record is encoded, what a backup keeps of it, which events a
 * change emits, and the lookups by id and name.
 */

import { sumBy } from '../../../../base/values/sum.js'
import { boolean, oneOf, string } from '../../../../base/wire/decode.js'
import { holdLabel } from '../../../../model/level.js'
import type { NodeCertificate } from '../../../../model/nodes/access.js'
import { type Node, type NodeDescription, nodeStates, type Software } from '../../../../model/nodes/node.js'
import { hasNodeReason } from '../../../../model/nodes/node-status.js'
import { changedKeys } from '../../changed-keys.js'
import { NamedTable } from '../../collections/named-table.js'
import { count, type Form, fields, labels, maybe, openFields, plain, text, texts } from '../../forms.js'
import { defineResource, type EmitEvent, kindOfRow } from '../../resource.js'

const nodeForm = openFields<Node>({
  id: text,
  name: text,
  role: plain(oneOf('manager', 'worker')),
  availability: plain(oneOf('active', 'pause', 'drain')),
  labels,
  address: text,
  raftId: maybe(count),
  certificate: maybe(fields<NodeCertificate>({ key: text, root: text, notAfterMs: count, before: maybe(text) })),
  state: plain(oneOf(...nodeStates)),
  message: text,
  description: maybe(
    openFields<NodeDescription & { readonly software: Software | undefined }>({
      hostname: text,
      os: text,
      arch: text,
      pid: count,
      resources: fields<NodeDescription['resources']>({ cpuNanos: count, memoryBytes: count }),
      drivers: texts,
      software: maybe(fields<Software>({ version: text, level: count })),
    }) as Form<NodeDescription>,
  ),
  createdAtMs: count,
  stateAtMs: count,
  version: count,
  becoming: maybe(plain(oneOf('manager', 'worker'))),
  isEphemeral: maybe(plain(boolean)),
  isOwnAvailability: maybe(plain(boolean)),
})

/** `code` identifies the kind of row on disk, and `form` is its codec. `isWatched` sends changes to the store's watchers. */
export const nodes = defineResource({
  kinds: {
    node: kindOfRow({
      code: 2,
      key: string,
      form: nodeForm,
      // The rows are not restored as they are. `features/backup/restored-tables` turns them into placeholders, which pass their
      // labels and availability to new nodes with the same names.
      backup: { save: operatorFieldsOf, restore: () => undefined },
      isWatched: true,
      events: emitNodeEvents,
    }),
  },
  open() {
    const table = new NamedTable<Node>(({ name }) => name)
    const managers = new Map<string, Node>()
    let sizeBytes = 0
    return {
      tables: {
        node: {
          get: (id) => table.get(id),
          put(id, record) {
            sizeBytes += nodeBytes(record) - nodeBytes(table.get(id))
            if (record?.role === 'manager') managers.set(id, record)
            else managers.delete(id)
            table.put(id, record)
          },
          rows: (kind) => table.rows(kind),
        },
      },
      view: {
        node: (id: string) => table.get(id),
        nodeByName: (name: string) => table.byName(name),
        nodes: () => table.values(),
        nodeCount: () => table.size,
        managerNodes: (): Iterable<Node> => managers.values(),
        /** The approximate encoded size of all nodes' names, addresses, labels and descriptions. */
        get nodesBytes() {
          return sizeBytes
        },
      },
    }
  },
})

/** The node's operator-set fields. Undefined if the node is active and has no labels. */
function operatorFieldsOf(node: Node): Node | undefined {
  const { id, name, role, createdAtMs, stateAtMs, version, isOwnAvailability } = node
  // A node that drained itself for a stop reactivates itself on restart. In the new cluster it could not.
  const availability = isOwnAvailability === true ? 'active' : node.availability
  // `holdLabel` caps the feature level so that managers can be downgraded, which only concerns the old cluster.
  const labels = Object.fromEntries(Object.entries(node.labels).filter(([key]) => key !== holdLabel))
  if (availability === 'active' && Object.keys(labels).length === 0) return undefined
  const clearedFields = { raftId: undefined, certificate: undefined, description: undefined, becoming: undefined }
  const clearedFlags = { isEphemeral: undefined, isOwnAvailability: undefined }
  const state = { address: '', state: 'down' as const, message: '', stateAtMs }
  return { id, name, role, availability, labels, createdAtMs, version, ...state, ...clearedFields, ...clearedFlags }
}

function emitNodeEvents(was: Node | undefined, now: Node | undefined, emit: EmitEvent): void {
  if (was === undefined || now === undefined) {
    if (now !== undefined) emit('node', 'joined', now.name, now.role)
    if (was !== undefined) emit('node', 'removed', was.name)
    return
  }
  const { name, state, message, role, becoming, availability } = now
  if (state === 'down' && was.state !== 'down') emit('node', hasNodeReason(now, 'stopped') ? 'left' : 'lost', name, message)
  if (state !== 'down' && was.state === 'down') emit('node', 'found', name)
  if (becoming !== undefined && becoming !== was.becoming) emit('node', 'updated', name, `becoming ${becoming}`)
  if (role !== was.role) emit('node', role === 'manager' ? 'promoted' : 'demoted', name)
  if (availability !== was.availability) emit('node', 'updated', name, `availability ${availability}`)
  if (now.shutdownAtMs !== undefined && was.shutdownAtMs === undefined) emit('node', 'updated', name, 'host is shutting down')
  if (now.isStalled !== was.isStalled) emit('node', 'updated', name, now.isStalled ? 'disk stalled' : 'disk recovered')
  const labels = changedKeys(was.labels, now.labels)
  if (labels.length > 0) emit('node', 'updated', name, `labels ${labels.join(', ')}`)
}

/** The length prefix of each encoded string. It matters when a node has many short labels. */
const lengthBytes = 3

const descriptionBytesMin = 200

/** Excludes `message`, which the leader writes and keeps short. */
function nodeBytes(node: Node | undefined): number {
  if (node === undefined) return 0
  const { name, address, labels, description } = node
  const { hostname = '', os = '', arch = '', drivers = [], driverStatus, driverAbilities, generic } = description ?? {}
  // Reserve `descriptionBytesMin` from the start, so that a node that has joined has space for a typical description.
  return (
    Math.max(
      descriptionBytesMin,
      bytesOf([
        address,
        hostname,
        os,
        arch,
        ...drivers,
        ...[driverStatus, driverAbilities, generic].flatMap((each) => (each ? JSON.stringify(each) : [])),
      ]),
    ) + bytesOf([name, ...Object.entries(labels).flat()])
  )
}

function bytesOf(texts: readonly string[]): number {
  return sumBy(texts, (text) => Buffer.byteLength(text) + lengthBytes)
}
