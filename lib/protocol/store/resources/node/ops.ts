/**
 * The Raft log operations that create, update and remove node records. Every manager applies them to its own tables, so they must
 * be deterministic. An ephemeral worker is one that has no data directory; its record is deleted automatically after it goes
 * down.
 */

import { SkeinError } from '../../../../base/errors.js'
import {
  anything,
  array,
  boolean,
  natural,
  oneOf,
  optional,
  type Reader,
  record,
  string,
  transform,
} from '../../../../base/wire/decode.js'
import { isNodeRejected } from '../../../../model/cluster.js'
import { legacyNodeText } from '../../../../model/legacy-text/nodes.js'
import { orphanText } from '../../../../model/legacy-text/tasks.js'
import type { NodeCertificate } from '../../../../model/nodes/access.js'
import { checkNodeDescription, checkNodeName } from '../../../../model/nodes/check-node.js'
import {
  type Availability,
  heldName,
  isEphemeralWorker,
  type Node,
  nodeStates,
  nodesBytesMax,
  nodesMax,
} from '../../../../model/nodes/node.js'
import { isTerminal } from '../../../../model/tasks/task.js'
import { withStatus } from '../../../../model/tasks/task-status.js'
import type { StoreDraft } from '../../draft.js'
import { labelChange, mergeLabels } from '../../labels.js'
import { operation, type StoreOperation } from '../../operation.js'
import { idPrefixLengthMin } from '../../queries.js'
import type { Tables } from '../../tables.js'
import { withdrawNode } from '../routed/ops.js'
import { loseProjectFiles } from '../stack/ops.js'

const availability = oneOf('active', 'pause', 'drain')
const description = transform(anything, checkNodeDescription)

/** A missing property is decoded as an explicit `undefined`. */
const raftId: Reader<number | undefined> = (value, path) =>
  value === undefined || value === null ? undefined : natural(value, path)

export const nodeOps = {
  'node.create': operation(
    {
      readsWallClock: true,
      fields: {
        id: string,
        name: string,
        role: oneOf('manager', 'worker'),
        availability,
        labels: record(string),
        address: string,
        raftId,
        isEphemeral: optional(boolean),
        /** The node itself asked to join paused or drained. */
        isOwnAvailability: optional(boolean),
      },
    },
    (draft, op) => {
      const { id, name, role, availability, labels, address, raftId, isEphemeral, isOwnAvailability } = op
      const { cluster } = draft.tables
      const wasRemoved =
        cluster !== undefined &&
        (isNodeRejected(cluster, id) || (raftId !== undefined && cluster.removedRaftIds.includes(raftId)))
      if (wasRemoved) {
        throw new SkeinError(
          'ERR_SKEIN_REMOVED',
          `node ${id} was removed and may not come back; start it with an empty directory`,
          {
            node: id,
          },
        )
      }
      rejectAmbiguous(draft, id, name)
      if (draft.tables.node(id) !== undefined) {
        throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', `node ${id} exists already`, { kind: 'node', name: id })
      }
      const record: Node = {
        id,
        name: inheritName(draft, checkNodeName(name)),
        role,
        availability,
        labels: mergeLabels({}, labels),
        address,
        raftId,
        certificate: undefined,
        state: 'unknown',
        message: legacyNodeText['not-registered'],
        description: undefined,
        createdAtMs: draft.atMs,
        stateAtMs: draft.atMs,
        version: draft.version,
        becoming: undefined,
        isEphemeral,
        isOwnAvailability,
      }
      reclaimCapacity(draft)
      const size = draft.tables.nodeCount()
      if (size >= nodesMax) {
        const message = `node ${name}: the cluster has ${size} nodes already, as many as it may; remove those that are gone or that you do not know`
        throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'nodes', size: size + 1, limit: nodesMax })
      }
      writeWithinBound(draft, record)
      // After disaster recovery, `rebuild.nodes` lists the old cluster's nodes. This node has inherited the labels of the old
      // node with its name, so remove that entry. A later node with the same name starts without them.
      const { rebuild } = draft.tables.cluster ?? {}
      if (draft.tables.cluster === undefined || isEphemeral || !rebuild?.nodes.some((old) => old.name === name)) return
      const nodes = rebuild.nodes.filter((old) => old.name !== name)
      draft.write({ kind: 'cluster', key: '', record: { ...draft.tables.cluster, rebuild: { ...rebuild, nodes } } })
    },
  ),
  /** Changes made by an operator or by the node itself. Absent fields keep their values. */
  'node.update': operation(
    {
      fields: {
        id: string,
        availability: optional(availability),
        labels: optional(record(labelChange)),
        name: optional(string),
        address: optional(string),
        raftId: optional(natural),
        ifVersion: optional(natural),
      },
    },
    (draft, op) => {
      const was = nodeOf(draft, op.id)
      if (op.ifVersion !== undefined && op.ifVersion !== was.version) {
        const message = `node ${was.name}: changed since version ${op.ifVersion}, now at ${was.version}; read it again`
        throw new SkeinError('ERR_SKEIN_VERSION_CONFLICT', message, {
          expected: op.ifVersion,
          current: { id: was.id, version: was.version },
        })
      }
      if (op.name !== undefined && op.name !== was.name) rejectAmbiguous(draft, was.id, op.name)
      const desired = {
        name: op.name === undefined || op.name === was.name ? was.name : requireUnusedName(draft, checkNodeName(op.name)),
        ...(op.availability !== undefined && availabilityBy(draft.by, was, op.availability)),
        labels: op.labels === undefined ? was.labels : mergeLabels(was.labels, op.labels),
      }
      // Only fields that operators set raise the version, so that a changed address never causes a version conflict.
      const version =
        op.name === undefined && op.availability === undefined && op.labels === undefined ? was.version : draft.version
      const { drain, ...rest } = {
        ...was,
        ...desired,
        address: op.address ?? was.address,
        raftId: op.raftId ?? was.raftId,
        version,
      }
      writeWithinBound(draft, { ...rest, ...(drain !== undefined && rest.availability === 'drain' && { drain }) })
    },
  ),
  /**
   * Records the certificate that the leader issued to this node: its `key`, the `root` CA that signed it, and the previous key
   * (`before`), which stays valid until `node.seen`. Keeps the node's version, so that a renewal never conflicts with an
   * operator's update.
   */
  'node.certify': operation(
    { fields: { id: string, key: string, root: string, notAfterMs: natural, before: optional(string) } },
    (draft, { id, key, root, notAfterMs, before }) => {
      const was = nodeOf(draft, id)
      draft.write({ kind: 'node', key: id, record: { ...was, certificate: { key, root, notAfterMs, before } } })
    },
  ) as StoreOperation<{ readonly id: string } & NodeCertificate>,
  /** The node authenticated with this key. If this is its latest key, the previous key becomes invalid. */
  'node.seen': operation({ fields: { id: string, key: string } }, (draft, { id, key }) => {
    const was = draft.tables.node(id)
    if (was?.certificate?.key !== key) return // the node has renewed again or was removed
    draft.write({ kind: 'node', key: id, record: { ...was, certificate: { ...was.certificate, before: undefined } } })
  }),
  /** Observed by the leader. Skips a node that was removed after the report was made. */
  'node.status': operation(
    {
      fields: {
        id: string,
        state: oneOf(...nodeStates),
        message: string,
        description: optional(description),
        address: optional(string),
      },
    },
    (draft, { id, state, message, description, address }) => {
      const was = draft.tables.node(id)
      if (was === undefined) return
      const record: Node = { ...was, state, message, stateAtMs: state === was.state ? was.stateAtMs : draft.atMs }
      const wasBytes = draft.tables.nodesBytes
      const about = { address: address ?? was.address, description: description ?? was.description }
      draft.write({ kind: 'node', key: id, record: { ...record, ...about } })
      // A worker may send a description that exceeds the size limit. Drop it, but keep the state and the command's other reports.
      if (was.role === 'worker' && grewPastLimit(draft.tables, wasBytes))
        draft.write({ kind: 'node', key: id, record: { ...record, message: legacyNodeText['description-too-large'] } })
    },
  ),
  /** Records whether the node's disk has stopped accepting writes. Skips a node that was removed meanwhile. */
  'node.stalled': operation({ fields: { id: string, isStalled: boolean } }, (draft, { id, isStalled }) => {
    const was = draft.tables.node(id)
    if (was === undefined) return
    const { isStalled: _, ...rest } = was
    draft.write({ kind: 'node', key: id, record: isStalled ? { ...rest, isStalled } : rest })
  }),
  /** The node's unfinished tasks become orphaned, and its id is refused permanently. */
  'node.remove': operation({ fields: { id: string } }, removeNode),
  /** Deletes the listed nodes that are ephemeral workers and down. Their ids are refused until their certificates expire. */
  'nodes.forget': operation({ readsWallClock: true, fields: { nodes: array(string) } }, (draft, { nodes }) => {
    const known = Array.from(new Set(nodes), (id) => draft.tables.node(id))
    const gone = known.filter((node) => node !== undefined).filter(isDownEphemeralWorker)
    for (const node of gone) dropNode(draft, node, orphanText.gone(node.name))
    denyNodeIds(draft, gone)
  }),
}

/** Ephemeral workers normally stay listed for a day after going down. Near the limits, those down longest are deleted early. */
function reclaimCapacity(draft: StoreDraft): void {
  const { tables } = draft
  const hasCapacity = (): boolean => tables.nodeCount() < nodesMax && tables.nodesBytes < nodesBytesMax - headroomBytes
  if (hasCapacity()) return
  const gone = [...tables.nodes()].filter(isDownEphemeralWorker)
  gone.sort((a, b) => a.stateAtMs - b.stateAtMs || (a.id < b.id ? -1 : 1))
  const dropped: Node[] = []
  for (const node of gone) {
    if (hasCapacity()) break
    dropNode(draft, node, orphanText.gone(node.name))
    dropped.push(node)
  }
  denyNodeIds(draft, dropped)
}

function isDownEphemeralWorker(node: Node): boolean {
  return node.state === 'down' && isEphemeralWorker(node)
}

/** More than the record of a joining node can need. */
const headroomBytes = 16 * 1024

/** @throws {SkeinError} ERR_SKEIN_TOO_LARGE; the draft is then undone, as after any rejection */
function writeWithinBound(draft: StoreDraft, record: Node): void {
  const { tables } = draft
  const wasBytes = tables.nodesBytes
  draft.write({ kind: 'node', key: record.id, record })
  if (!grewPastLimit(tables, wasBytes)) return
  const size = tables.nodesBytes
  const message = `node ${record.name}: names, addresses, labels and descriptions of all nodes would be ${size} bytes, at most ${nodesBytesMax}; remove nodes that you do not need, or labels`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'all nodes together', size, limit: nodesBytesMax })
}

/** A change that does not grow the node records is allowed even above the limit. */
function grewPastLimit({ nodesBytes }: Tables, wasBytes: number): boolean {
  return nodesBytes > nodesBytesMax && nodesBytes > wasBytes
}

/**
 * Operators refer to nodes by name, id or id prefix. Refuse a node whose id starts with another node's name, or whose name is
 * another node's id.
 */
function rejectAmbiguous(draft: StoreDraft, id: string, name: string): void {
  const idPrefixes = Array.from({ length: id.length - idPrefixLengthMin + 1 }, (_, i) => id.slice(0, idPrefixLengthMin + i))
  const other =
    idPrefixes.map((each) => draft.tables.nodeByName(each)).find((each) => each !== undefined && each.id !== id) ??
    draft.tables.node(name)
  if (other === undefined || other.id === id) return
  const message = `a node ${name} (${id}) could be taken for ${other.name} (${other.id}): give it another name, or start it with an empty directory`
  throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'node', name })
}

/** A new node may take the name of an ephemeral worker that is down. The old record is then deleted. */
function inheritName(draft: StoreDraft, name: string): string {
  const node = draft.tables.nodeByName(name)
  if (node === undefined || !isEphemeralWorker(node)) return requireUnusedName(draft, name)
  if (node.state !== 'down') {
    const message = `a node named ${name} (${node.id}, ${node.state}) is not known to be gone; if it is, try again in half a minute; if not, give this one another name`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, {
      what: node.state === 'ready' ? heldName.alive : heldName.silent,
      reason: 'name-held',
    })
  }
  dropNode(draft, node, orphanText.replaced(name))
  denyNodeIds(draft, [node])
  return name
}

/** Names must be unique. A node that is down keeps its name, because it may return. */
function requireUnusedName(draft: StoreDraft, name: string): string {
  const node = draft.tables.nodeByName(name)
  if (node === undefined) return name
  const message = `a node named ${name} exists already (${node.id}, ${node.state}): give this one another name, or remove that one first`
  throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'node', name })
}

/** Ordered from least to most restrictive. */
const availabilities: readonly Availability[] = ['active', 'pause', 'drain']

/**
 * A worker's key may be stolen. A worker may therefore pause or drain itself, but may not undo an operator's pause or drain.
 * @throws {SkeinError} ERR_SKEIN_FORBIDDEN
 */
function availabilityBy(by: string, was: Node, availability: Availability): Pick<Node, 'availability' | 'isOwnAvailability'> {
  if (by !== was.id) return { availability, isOwnAvailability: undefined }
  const isOwn = was.availability === 'active' || was.isOwnAvailability === true
  if (isOwn) return { availability, isOwnAvailability: availability === 'active' ? undefined : true }
  if (availabilities.indexOf(availability) >= availabilities.indexOf(was.availability))
    return { availability, isOwnAvailability: undefined }
  const message = `node ${was.name}: its availability is ${was.availability} by an operator’s word, which a worker’s key does not take back; call this on a manager’s peer, or connect() with the manager’s join string`
  throw new SkeinError('ERR_SKEIN_FORBIDDEN', message, { role: 'worker', verb: 'control.nodes.availability' })
}

export function removeNode(draft: StoreDraft, { id }: { readonly id: string }): void {
  const node = nodeOf(draft, id)
  const { cluster } = draft.tables
  if (cluster === undefined)
    throw new SkeinError('ERR_SKEIN_PRECONDITION', 'there is no cluster yet; found one first', {
      what: 'cluster',
      reason: 'starting',
    })
  dropNode(draft, node, orphanText.removed(node.name))
  const record = {
    ...cluster,
    removedNodes: [...cluster.removedNodes, id],
    removedRaftIds: [...cluster.removedRaftIds, ...(node.raftId === undefined ? [] : [node.raftId])],
    version: draft.version,
    demotedNodes: cluster.demotedNodes.filter((each) => each !== id),
  }
  draft.write({ kind: 'cluster', key: '', record })
}

const formerNodesMax = 50_000

/**
 * Rejects the nodes' ids until their certificates expire, because a key may be stolen or its node only partitioned. Takes all
 * nodes at once, because the list is expensive to copy.
 */
function denyNodeIds(draft: StoreDraft, gone: readonly Node[]): void {
  const { cluster } = draft.tables
  const former = gone.flatMap(({ id, certificate }) =>
    certificate === undefined ? [] : [{ id, untilMs: certificate.notAfterMs }],
  )
  if (cluster === undefined || former.length === 0) return
  // Drop the oldest entries at the limit. An attacker who can create that many nodes has a join token and needs no old key.
  const formerNodes = [...cluster.formerNodes.filter((each) => each.untilMs >= draft.wallMs), ...former].slice(-formerNodesMax)
  // Keep the version. This happens at every restart of an ephemeral worker, and members need no immediate update.
  draft.write({ kind: 'cluster', key: '', record: { ...cluster, formerNodes } })
}

/** Deletes the node's record and marks its unfinished tasks as orphaned. */
function dropNode(draft: StoreDraft, { id, name }: Node, message: string): void {
  for (const task of [...draft.tables.tasksOfNode(id)]) {
    if (isTerminal(task.observed)) continue
    const record = withStatus(task, { message }, { observed: 'orphaned', observedAtMs: draft.atMs, version: draft.version })
    draft.write({ kind: 'task', key: task.handle, record })
  }
  draft.write({ kind: 'node', key: id, record: undefined })
  /** Compose stacks on this node must wait for their mounted files again, and routed networks take back its addresses. */
  loseProjectFiles(draft, name)
  withdrawNode(draft, id)
}

/**
 * Removes every manager except `keep`, when the cluster is recovered from one survivor. Otherwise the leader would add the lost
 * managers to Raft again.
 */
export function keepOneManager(draft: StoreDraft, keep: string): void {
  const survivor = nodeOf(draft, keep)
  if (survivor.role !== 'manager')
    throw new SkeinError('ERR_SKEIN_PRECONDITION', `node ${survivor.name} is no manager and cannot lead alone`, {
      what: 'recover',
      reason: 'not-applicable',
    })
  for (const { id, role } of [...draft.tables.nodes()]) if (role === 'manager' && id !== keep) removeNode(draft, { id })
  // Cancel a pending demotion, because this node is now the only manager.
  if (survivor.becoming !== undefined) draft.write({ kind: 'node', key: keep, record: { ...survivor, becoming: undefined } })
}

/** @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
export function nodeOf(draft: StoreDraft, id: string): Node {
  const node = draft.tables.node(id)
  if (node !== undefined) return node
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', `node ${id}: there is none; see the list of nodes`, { kind: 'node', ref: id })
}
