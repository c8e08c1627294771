/**
 * Builds and validates the envelope in which a control API call is sent: its parameters, request id, timeout, namespace and
 * principal (the original caller). A receiver ignores an unknown field whose name ends in `?`, and rejects any other unknown
 * field.
 */

import * as v from 'valibot'
import { parseHostPort } from '../../base/host-port.js'
import { stackWriteKinds } from '../../model/stacks/release.js'
import { type KeyHolder, keyRoles, labelOfKey } from '../../model/tenants/access-key.js'
import { allNamespaces, namespaceForm } from '../../model/tenants/namespace.js'
import { certifiedRoles, type Identity } from '../security/index.js'
import { type CallHead, deadlineMsMax, requestIdCharsMax, type StreamHead } from './call.js'
import { traitsOf, type UnaryMethod } from './control.js'
import type { Principal } from './principal.js'
import { count, shortText } from './schemas.js'

/**
 * A manager that forwards a call describes the original caller in these fields. They are not trusted from any other sender. `by`
 * is the node that the caller acts as, `who` its name in events, `from` its host, and `key` its access key.
 */
const forwardedCallerFields = {
  role: v.optional(v.picklist([...certifiedRoles, 'key'])),
  by: v.optional(v.pipe(v.string(), v.maxLength(64))),
  who: v.optional(v.pipe(v.string(), v.maxLength(128))),
  from: v.optional(v.pipe(v.string(), v.maxLength(256))),
  key: v.optional(v.object({ id: v.string(), name: v.string(), role: v.picklist(keyRoles), namespace: v.optional(v.string()) })),
}

const namespace = v.optional(v.union([v.literal(allNamespaces), v.pipe(v.string(), v.regex(namespaceForm))]))

export const callEnvelopeSchema = v.object({
  params: v.unknown(),
  requestId: v.pipe(v.string(), v.nonEmpty(), v.maxLength(requestIdCharsMax)),
  deadlineMs: v.pipe(v.number(), v.minValue(1), v.maxValue(deadlineMsMax)),
  /** If true, the receiver must execute or refuse the call. A call is forwarded at most once. */
  forwarded: v.boolean(),
  witness: v.optional(v.object({ id: count, term: count })),
  namespace,
  /**
   * Marks a write that belongs to a stack's deploy or removal. `place` orders concurrent deploys, so that an earlier one cannot
   * overwrite a later one.
   */
  deploy: v.optional(
    v.union([
      v.object({
        stack: shortText,
        place: count,
        release: v.optional(shortText),
        handover: v.optional(v.pipe(v.array(shortText), v.maxLength(1_000))),
      }),
      v.object({ stack: v.string(), kind: v.picklist(stackWriteKinds) }),
    ]),
  ),
  ...forwardedCallerFields,
})

export const streamEnvelopeSchema = v.object({
  params: v.unknown(),
  forwarded: v.optional(v.boolean()),
  namespace,
  ...forwardedCallerFields,
})

export type ControlEnvelope = v.InferOutput<typeof callEnvelopeSchema>

type Hop = 'direct' | 'forwarded'

export function callEnvelope(
  params: unknown,
  { requestId, deadlineMs, by, principal, namespace, deploy, witness }: CallHead,
  hop: Hop,
): object {
  const node = principal?.node ?? by
  return {
    params,
    requestId,
    deadlineMs,
    forwarded: hop === 'forwarded',
    ...(node !== undefined && { by: node }),
    ...(deploy && { deploy }),
    ...(witness && hop === 'forwarded' && { witness }),
    ...principalFields(principal),
    ...(namespace !== undefined && { namespace }),
  }
}

export function streamEnvelope(params: unknown, { principal, namespace }: StreamHead, hop: Hop): object {
  const node = principal?.node
  return {
    params,
    forwarded: hop === 'forwarded',
    ...(node !== undefined && { by: node }),
    ...principalFields(principal),
    ...(namespace !== undefined && { namespace }),
  }
}

function principalFields(principal: Principal | undefined): object | undefined {
  if (principal === undefined) return undefined
  const { role, name, from, key } = principal
  return {
    role,
    ...(name !== undefined && { who: name }),
    ...(from !== undefined && { from }),
    ...(key && { key }),
  }
}

/** The caller of a method that arrived on a link. Clients share a token and have no name, so their host stands in for one. */
export function principalOf(
  { role, node }: Pick<Identity, 'role' | 'node'>,
  remote: string,
  claimed: Pick<ControlEnvelope, keyof typeof forwardedCallerFields>,
  /** The access key of a link with the role `key`. */
  holder?: KeyHolder,
): Principal {
  const from = parseHostPort(remote)?.host ?? remote
  if (holder !== undefined) return { role, name: labelOfKey(holder), from, key: holder }
  if (role === 'manager') {
    const { by, who = node, key } = claimed
    return { role: claimed.role ?? role, node: by, name: who, from: claimed.from ?? from, ...(key && { key }) }
  }
  // A manager that was demoted while it forwarded a key's call must not lend that key a worker's rights.
  if (claimed.key !== undefined) return { role: 'demoted', name: node, from }
  return role === 'worker' ? { role, node, name: node, from } : { role, name: `${role} at ${from}`, from }
}

/** Calls that keep a lease or a registration alive ('upkeep') use the session channel, where large writes cannot delay them. */
export function channelOf(method: UnaryMethod): 'session' | 'rpc' {
  return traitsOf(method).lane === 'upkeep' ? 'session' : 'rpc'
}
