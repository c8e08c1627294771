/** Takes out of an answer what the caller's access key may not see. Handlers have already cut it to the namespace. Pure. */

import { withoutValues } from '../../../model/tenants/hidden.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import type { AnyVerb, Result } from '../../../protocol/contract/control.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import { hasRole, type Principal } from '../../../protocol/contract/principal.js'
import type { View } from '../../../protocol/store/view.js'
import { reservationsOf } from './present/present.js'

type Cut = (node: Node) => Node

/** The verbs that answer with nodes, which all namespaces share. */
const withNodes: { readonly [V in AnyVerb]?: (answer: Result<V>, cut: Cut) => Result<V> } = {
  'nodes.get': (node, cut) => cut(node),
  'nodes.list': (list, cut) => ({ ...list, items: list.items.map(cut) }),
  watch(change, cut) {
    if (change.type === 'mark' || change.type === 'resync' || change.kind !== 'node') return change
    if (change.type === 'removed') return { ...change, was: cut(change.was as Node) }
    return { ...change, object: cut(change.object as Node), was: change.was && cut(change.was as Node) }
  },
}

/** Returns undefined if the caller sees the verb's answers whole. */
export function redactionOf<V extends AnyVerb>(
  verb: V,
  principal: Principal,
  view: () => View,
): ((answer: Result<V>) => Result<V>) | undefined {
  const namespace = principal.key?.namespace
  if (namespace === undefined) return undefined
  const nodes = withNodes[verb] as ((answer: Result<V>, cut: Cut) => Result<V>) | undefined
  const ofNodes = nodes && ((answer: Result<V>) => nodes(answer, (node) => nodeFor(view(), namespace, node)))
  const isViewer = hasRole(principal, 'viewer') && !hasRole(principal, 'deployer')
  return isViewer ? (answer) => withoutValues(ofNodes ? ofNodes(answer) : answer) as Result<V> : ofNodes
}

/** Counts only the namespace's own tasks. A host's load would tell of the others. */
function nodeFor(view: View, namespace: string, node: Node): Node {
  const own = reservationsOf(view, node.id, (service) => namespaceOf(view.service(service) ?? { namespace: '' }) === namespace)
  return { ...node, ...own, load: undefined }
}
