/**
 * Decides in which namespace a call acts, and what it sees. The principal is the authenticated caller, who may be confined to one
 * namespace. Only an unconfined caller can read across all namespaces (`seesAll`). Pure.
 */
import { createHash } from 'node:crypto'
import { SkeinError } from '../../../base/errors.js'
import { allNamespaces, defaultNamespace, type Visibility } from '../../../model/tenants/namespace.js'
import { wireNameOf } from '../../../protocol/contract/authorize.js'
import { type AnyMethod, traitsOf } from '../../../protocol/contract/control.js'
import { confinedNamespaceOf, type Principal } from '../../../protocol/contract/principal.js'
import type { StoreView } from '../../../protocol/store/view.js'

/**
 * @param requested The namespace that the call names. Without one, it acts in the caller's own namespace or in `default`.
 * @throws {SkeinError} ERR_SKEIN_FORBIDDEN, ERR_SKEIN_INVALID_OPTION
 */
export function visibilityOf(principal: Principal, requested: string | undefined, method: AnyMethod): Visibility {
  const ownNamespace = confinedNamespaceOf(principal)
  const namespace = ownNamespace ?? defaultNamespace
  if (requested === undefined) return { namespace }
  if (requested !== allNamespaces) {
    rejectForeign(principal, requested, method)
    return { namespace: requested }
  }
  if (traitsOf(method).effect === 'write') {
    const message = `${method}: "${allNamespaces}" serves only for reading; name the namespace to change`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'namespace', got: requested })
  }
  if (ownNamespace === undefined) return { namespace, seesAll: true }
  return { namespace, node: principal.role === 'worker' ? principal.node : undefined }
}

/** The message does not depend on whether the namespace exists. @throws {SkeinError} ERR_SKEIN_FORBIDDEN */
export function rejectForeign(principal: Principal, namespace: string, method: AnyMethod): void {
  const ownNamespace = confinedNamespaceOf(principal)
  if (ownNamespace === undefined || ownNamespace === namespace) return
  const message = `this key reaches namespace ${ownNamespace} only, and not ${namespace}; the cluster's admin can create an access key for that`
  throw new SkeinError('ERR_SKEIN_FORBIDDEN', message, { role: principal.role, verb: wireNameOf(method) })
}

/**
 * Scopes a request id to a namespace. Callers choose their own ids, so they could otherwise get the stored result of a request
 * from another namespace, or from an earlier namespace of the same name.
 */
export function requestIdIn(view: Pick<StoreView, 'namespace'>, namespace: string, requestId: string): string {
  if (namespace === defaultNamespace) return requestId
  const id = view.namespace(namespace)?.id
  return createHash('sha256').update(`${namespace}/${id}/${requestId}`).digest('base64url').slice(0, 27)
}
