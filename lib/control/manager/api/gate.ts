/**
 * The entry point of the control API on every peer. All calls and streams pass through it, whether they come from this process or
 * over a link (a connection from a peer or client). It authorises the caller, validates the parameters, and has rejections
 * recorded in the audit trail. A manager then hands the call to its control server, while a worker relays it to a manager.
 */

import { SkeinError } from '../../../base/errors.js'
import { decode, encode } from '../../../base/wire/codec.js'
import { authorize, authorizeKey, authorizeNode, laneOf, wireNameOf } from '../../../protocol/contract/authorize.js'
import type { CallHead, StreamHead } from '../../../protocol/contract/call.js'
import {
  type AnyMethod,
  type ControlCaller,
  type MethodParams,
  type MethodResult,
  type StreamMethod,
  traitsOf,
  type UnaryMethod,
} from '../../../protocol/contract/control.js'
import { isOperator, type Principal } from '../../../protocol/contract/principal.js'
import { readParams } from '../../../protocol/contract/read-params.js'
import type { CallAdmission } from './admission.js'
import type { ControlServer } from './control-server.js'
import { visibilityOf } from './visibility.js'

export interface ApiGateDeps {
  /** Undefined on a worker, and while a manager starts. */
  server(): ControlServer | undefined
  readonly admission: CallAdmission
  /** Passes a call on to a manager, whose gate checks it again. */
  readonly relay: ControlCaller
  /** Routes the calls of this process, which may switch between its own manager and the relay. */
  readonly own: ControlCaller
}

/**
 * Where a call comes from: this process, a link, or another manager that forwards it because it believes this peer is the leader.
 */
export type CallOrigin = 'process' | 'link' | 'forwarded'

export class ApiGate {
  readonly #deps: ApiGateDeps

  constructor(deps: ApiGateDeps) {
    this.#deps = deps
  }

  /** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_FORBIDDEN, and the method's own errors */
  async call<M extends UnaryMethod>(
    origin: CallOrigin,
    method: M,
    input: unknown,
    requested: CallHead & { readonly principal: Principal },
  ): Promise<MethodResult<M>> {
    try {
      let params = authorizeAndValidate(method, input, requested.principal)
      let head = restrictNamespace(method, requested)
      const { server, relay, own, admission } = this.#deps
      // Only ordinary calls queue when the manager is busy. Lease renewals, locks and status probes never wait behind an app's
      // reads and writes.
      const admitted = server() && laneOf(wireNameOf(method)) === 'other' ? admission.enter(head.deadlineMs / 2) : undefined
      if (admitted !== undefined) {
        // A caller in this process may reuse its buffers as soon as the call returns.
        if (origin === 'process') params = decode(encode(params), Number.POSITIVE_INFINITY) as MethodParams<M>
        head = { ...head, deadlineMs: Math.ceil(head.deadlineMs - (await admitted)) }
      }
      if (origin === 'process') return await own.call(method, params, head)
      const here = server()
      if (here === undefined) return await relay.call(method, params, head)
      return await (origin === 'forwarded' ? here.carryOut(method, params, head) : here.call(method, params, head))
    } catch (error) {
      await this.#auditorOf(origin)?.failed(method, input, requested, error)
      throw error
    }
  }

  /** Throws as `call` does, when the stream is first read. */
  async *stream<M extends StreamMethod>(
    origin: CallOrigin,
    method: M,
    input: unknown,
    signal: AbortSignal | undefined,
    head: StreamHead & { readonly principal: Principal },
  ): AsyncGenerator<MethodResult<M>> {
    try {
      const request = [
        method,
        authorizeAndValidate(method, input, head.principal),
        signal,
        restrictNamespace(method, head),
      ] as const
      const { server, relay, own } = this.#deps
      if (origin === 'process') return yield* own.stream(...request)
      const here = server()
      if (here === undefined) return yield* relay.stream(...request)
      yield* origin === 'forwarded' ? here.carryOutStream(...request) : here.streamWhileLed(...request)
    } catch (error) {
      await this.#auditorOf(origin)?.failed(method, input, head, error)
      throw error
    }
  }

  /** A rejection is audited once, by the first manager that the call reached, even if it was the leader that rejected it. */
  #auditorOf(origin: CallOrigin): ControlServer['audit'] | undefined {
    return origin === 'forwarded' ? undefined : this.#deps.server()?.audit
  }

  /**
   * Returns the caller for this process's own calls. On a manager they have an operator's rights, unless a call sets `by` to act
   * as a node.
   */
  callerAs(self: () => { readonly role: 'manager' | 'worker'; readonly node: string }): ControlCaller {
    const principalOf = (by: string | undefined): Principal => {
      const { role, node } = self()
      return { role, node: role === 'worker' ? node : by, name: node }
    }
    const { stopping } = this.#deps.own
    return {
      ...(stopping && { stopping }),
      call: (method, params, head) => this.call('process', method, params, { ...head, principal: principalOf(head.by) }),
      stream: (method, params, signal, head) =>
        this.stream('process', method, params, signal, { ...head, principal: principalOf(undefined) }),
    }
  }
}

/**
 * Authorises the principal (the authenticated caller), and returns the validated parameters. For a restricted method, it adds
 * `restrictedTo`, so that the handler can limit what a non-operator may do.
 */
function authorizeAndValidate<M extends AnyMethod>(methodName: M, input: unknown, principal: Principal): MethodParams<M> {
  const wireName = wireNameOf(methodName)
  // The role comes first, so that a caller without access learns nothing from the validation.
  const scope = authorizeKey(principal, methodName) ?? authorize(principal.role, wireName)
  if (scope instanceof SkeinError) throw scope
  const params = readParams(methodName, input)
  const { ref, restrictedTo }: { readonly ref?: string; readonly restrictedTo?: string } = params as object
  // With the scope `own`, a node may call the method only on itself.
  const rejection = scope === 'own' ? authorizeNode(principal, wireName, ref) : undefined
  if (rejection !== undefined) throw rejection
  if (traitsOf(methodName).access !== 'restricted' || isOperator(principal)) return params
  // A worker that relays a client's call has already named the client's role.
  return { ...params, restrictedTo: restrictedTo ?? principal.role }
}

/**
 * Narrows the requested namespace to what the caller may access. This must happen here, because a worker relays the call with its
 * own, wider rights.
 */
function restrictNamespace<Head extends StreamHead & { readonly principal: Principal }>(method: AnyMethod, head: Head): Head {
  if (head.namespace === undefined) return head
  const { namespace, seesAll, node } = visibilityOf(head.principal, head.namespace, method)
  return seesAll || node !== undefined ? head : { ...head, namespace }
}
