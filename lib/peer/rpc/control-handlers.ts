/** Passes control API calls from the network to `ApiGate`, which authorises, validates and routes them. */

import { SkeinError } from '../../base/errors.js'
import type { ApiGate } from '../../control/manager/api/gate.js'
import type { FullManager } from '../../features/manager-list.js'
import type { KeyHolder } from '../../model/tenants/access-key.js'
import type { Link, RpcHandler } from '../../overlay/transport/index.js'
import { wireNameOf } from '../../protocol/contract/authorize.js'
import {
  isStream,
  methodNames,
  type StreamMethod,
  traitsOf,
  type UnaryMethod,
  unknownOutcome,
} from '../../protocol/contract/control.js'
import { callEnvelopeSchema, principalOf, streamEnvelopeSchema } from '../../protocol/contract/envelope.js'
import { type Identity, outdatedClient } from '../../protocol/security/index.js'
import { readParameters } from './read-parameters.js'

export interface ControlHandlerDeps {
  readonly gate: ApiGate
  /** Undefined on a worker. */
  manager(): FullManager | undefined
}

export function installControlHandlers(handlers: Map<string, RpcHandler>, deps: ControlHandlerDeps): void {
  for (const method of methodNames)
    handlers.set(wireNameOf(method), isStream(method) ? streamHandler(method, deps) : callHandler(method, deps))
}

/**
 * Returns a callback that records a link's rejections in the audit log. A link rejects a method that the caller's role may never
 * call, so the API gate never sees it.
 */
export function auditRejections(manager: () => FullManager | undefined) {
  return ({ identity, remote }: Link, wireName: string, rejection: SkeinError): void => {
    const [methodName, own] = [methodNames.find((each) => wireNameOf(each) === wireName), manager()]
    // Anybody can open a link without a certificate.
    if (methodName === undefined || own === undefined || !['worker', 'app', 'key'].includes(identity.role)) return
    const key = identity.role === 'key' ? own.keyLinks.holder(identity.key) : undefined
    void own.control.audit.failed(methodName, undefined, { principal: principalOf(identity, remote, {}, key) }, rejection)
  }
}

function callHandler(method: UnaryMethod, { gate, manager }: ControlHandlerDeps): RpcHandler {
  const traits = traitsOf(method)
  // A brief write goes to Raft at once, so on the leader it needs no abort signal. `token` is set if the response is a join
  // token, and is 'replaced' if the call changed that token.
  const { isBrief, token } = traits.effect === 'write' ? traits : {}
  return async (value, context) => {
    const { identity, link } = context
    const envelope = readParameters(callEnvelopeSchema, value)
    const { params, requestId, deadlineMs, forwarded, namespace, deploy, witness } = envelope
    const own = manager()
    const signal = isBrief && own?.leading ? undefined : context.signal
    const head = {
      requestId,
      deadlineMs,
      namespace,
      principal: principalOf(identity, link.remote, envelope, keyOf(identity, manager())),
      ...(signal && { signal }),
      ...(deploy && { deploy }),
      ...(witness && forwarded && identity.role === 'manager' && { witness }),
    }
    const response = await gate.call(forwarded ? 'forwarded' : 'link', method, params, head)
    if (token === undefined || identity.role !== 'operator' || own === undefined) return response
    // The response contains a join token, which may belong to a new root CA that revokes this client. Catch up with the leader
    // and check the client again.
    await own.confirm(deadlineMs).catch((error: unknown) => {
      throw token === 'replaced' ? unknownOutcome(method, requestId, error) : error
    })
    if (!link.isStillTrusted) throw outdatedClient()
    return response
  }
}

/**
 * Looks up the holder of the caller's access key; undefined for other callers. The control server checks whether the key is still
 * valid.
 * @throws {SkeinError} ERR_SKEIN_STOPPED, ERR_SKEIN_BAD_ACCESS_KEY
 */
function keyOf({ role, key }: Identity, manager: FullManager | undefined): KeyHolder | undefined {
  if (role !== 'key') return undefined
  if (manager === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', 'this peer is no longer a manager', { what: 'manager' })
  const holder = manager.keyLinks.holder(key)
  if (holder === undefined) throw manager.keyLinks.rejection(key)
  return holder
}

function streamHandler(method: StreamMethod, { gate, manager }: ControlHandlerDeps): RpcHandler {
  return (value, { identity, link, signal }) => {
    const envelope = readParameters(streamEnvelopeSchema, value)
    const principal = principalOf(identity, link.remote, envelope, keyOf(identity, manager()))
    return gate.stream(envelope.forwarded ? 'forwarded' : 'link', method, envelope.params, signal, {
      principal,
      namespace: envelope.namespace,
    })
  }
}
