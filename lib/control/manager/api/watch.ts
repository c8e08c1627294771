/**
 * The `watch` stream of changes, which any manager serves from its own tables. A `mark` event carries only the current version. A
 * `resync` event tells the reader that it has missed changes.
 */

import { assert } from '../../../base/assert.js'
import { SkeinError } from '../../../base/errors.js'
import type { KeyValue } from '../../../model/apps/kv.js'
import type { Node as NodeRecord } from '../../../model/nodes/node.js'
import type { Service as ServiceRecord } from '../../../model/spec/service.js'
import type { Task as TaskRecord } from '../../../model/tasks/task.js'
import { defaultNamespace, namespaceRemoved } from '../../../model/tenants/namespace.js'
import type { Network as NetworkRecord } from '../../../model/traffic/network.js'
import { authorizeKey } from '../../../protocol/contract/authorize.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import type { Change, Kind, WatchedObjects } from '../../../protocol/contract/watch.js'
import type { StoreChange } from '../../../protocol/store/watch/changes.js'
import type { ControlDeps } from './deps.js'
import type { StreamContext } from './handlers.js'
import { presentKeyChange, presentNetwork, presentNode, presentService, presentTask, withOwnTasks } from './present/present.js'

const allKinds: readonly Kind[] = ['service', 'task', 'node', 'network', 'kv']

export async function* watch(
  deps: ControlDeps,
  { kinds, prefix, since }: MethodParams<'watch'>,
  { signal, ...visibility }: StreamContext,
): AsyncGenerator<Change> {
  const rejectionFor = (kind: Kind) =>
    authorizeKey(visibility.principal, 'watch', kind === 'kv' ? 'coordinator' : 'viewer', `watch the kind ${kind}`)
  const wanted = kinds ?? allKinds.filter((kind) => rejectionFor(kind) === undefined)
  for (const rejection of wanted.map(rejectionFor)) if (rejection !== undefined) throw rejection
  const changes = deps.store.watch({
    kinds: wanted,
    prefix,
    visibility,
    ...(since !== undefined && { since }),
    ...(signal && { signal }),
  })
  const checkNamespace = namespaceCheckOf(deps, visibility.namespace, since)
  let isBegun = false
  for await (const change of changes) {
    // Installing a Raft snapshot emits no individual changes, so check here whether the namespace has been removed.
    if (change.type === 'mark' || change.type === 'resync') checkNamespace()
    // Without a leader, this manager cannot confirm that nothing changed. The first mark only gives the starting version.
    if (isBegun && change.type === 'mark' && deps.leaderNode() === undefined) continue
    isBegun = true
    const presented = presentChange(deps, visibility, change)
    if (presented !== undefined) yield presented
  }
  // If the stream ended normally, the reader would assume that no more changes can come.
  if (signal?.aborted) return
  checkNamespace()
  throw new SkeinError('ERR_SKEIN_STOPPED', 'this manager is stopping or was demoted; use another manager', { what: 'watch' })
}

/** Returns a function that throws once the namespace is removed or replaced. Tables behind `since` may still hold its predecessor. */
function namespaceCheckOf({ store }: ControlDeps, namespace: string, since = 0): () => void {
  let first: string | undefined
  const check = (): void => {
    if (namespace === defaultNamespace || store.view().version < since) return
    const id = store.view().namespace(namespace)?.id
    first ??= id
    if (id === undefined || id !== first) throw namespaceRemoved(namespace)
  }
  check()
  return check
}

function presentChange(deps: ControlDeps, visibility: Pick<StreamContext, 'principal'>, change: StoreChange): Change | undefined {
  if (change.type === 'mark' || change.type === 'resync') return change
  if (change.kind === 'cluster') return undefined
  const { kind, version } = change
  const present = (record: unknown) => presentRecord(deps, visibility, kind, record, change.atMs ?? deps.clock.wallMs())
  const was = change.was === undefined ? undefined : present(change.was)
  if (change.type === 'set') return { type: 'set', kind, version, object: present(change.object), was }
  assert(was !== undefined, 'a removed record was there')
  return { type: 'removed', kind, version, was }
}

function presentRecord(
  deps: ControlDeps,
  visibility: Pick<StreamContext, 'principal'>,
  kind: Kind,
  record: unknown,
  atMs: number,
) {
  const view = deps.store.view()
  switch (kind) {
    case 'service':
      return presentService(view, record as ServiceRecord) satisfies WatchedObjects['service']
    case 'task':
      return presentTask(view, record as TaskRecord, deps) satisfies WatchedObjects['task']
    case 'node':
      return withOwnTasks(presentNode(view, record as NodeRecord, deps), visibility.principal) satisfies WatchedObjects['node']
    case 'network':
      return presentNetwork(view, record as NetworkRecord) satisfies WatchedObjects['network']
    case 'kv':
      return presentKeyChange(record as KeyValue, atMs) satisfies WatchedObjects['kv']
  }
}
