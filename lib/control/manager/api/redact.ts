/**
 * Redacts from a manager's response what the caller may not see. The handlers have already filtered it by namespace.
 */

import { redactValues } from '../../../model/tenants/hidden.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import { type AnyMethod, type MethodResult, traitsOf } from '../../../protocol/contract/control.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import { hasRole, type Principal } from '../../../protocol/contract/principal.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { reservationsOf } from './present/present.js'

type RedactNode = (node: Node) => Node

/** The RPC methods that respond with nodes, which all namespaces share. */
const withNodes: { readonly [M in AnyMethod]?: (response: MethodResult<M>, cut: RedactNode) => MethodResult<M> } = {
  'nodes.get': (node, cut) => cut(node),
  'nodes.list': (list, cut) => ({ ...list, items: list.items.map(cut) }),
  watch(change, cut) {
    if (change.type === 'mark' || change.type === 'resync' || change.kind !== 'node') return change
    if (change.type === 'removed') return { ...change, was: cut(change.was as Node) }
    return { ...change, object: cut(change.object as Node), was: change.was && cut(change.was as Node) }
  },
}

/** Returns undefined if the caller sees the method's responses whole. */
export function redactionOf<M extends AnyMethod>(
  method: M,
  principal: Principal,
  view: () => StoreView,
): ((response: MethodResult<M>) => MethodResult<M>) | undefined {
  if (principal.role === 'worker' || principal.role === 'app')
    return mayCarrySpecs(method) ? (response) => redactValues(response) as MethodResult<M> : undefined
  const namespace = principal.key?.namespace
  if (namespace === undefined) return undefined
  const nodes = withNodes[method] as ((response: MethodResult<M>, cut: RedactNode) => MethodResult<M>) | undefined
  const ofNodes = nodes && ((response: MethodResult<M>) => nodes(response, (node) => nodeFor(view(), namespace, node)))
  const isViewer = hasRole(principal, 'viewer') && !hasRole(principal, 'deployer')
  return isViewer ? (response) => redactValues(ofNodes ? ofNodes(response) : response) as MethodResult<M> : ofNodes
}

/** A node's agent gets the specs of its own tasks whole, and the data of apps may have any field's name. */
function mayCarrySpecs(method: AnyMethod): boolean {
  const { keyRole } = traitsOf(method)
  return keyRole !== 'none' && keyRole !== 'coordinator'
}

/** Counts only the namespace's own tasks, and hides the host's load, which would reveal the activity of other namespaces. */
function nodeFor(view: StoreView, namespace: string, node: Node): Node {
  const own = reservationsOf(view, node.id, (service) => namespaceOf(view.service(service) ?? { namespace: '' }) === namespace)
  return { ...node, ...own, load: undefined }
}
