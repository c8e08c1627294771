/**
 * The public types and RPC declarations for HTTP routes: making the proxies queue a service's requests for a while (a "hold"),
 * diagnosing a URL step by step (`cluster.why`), and listing and renewing TLS certificates. `define.ts` explains the fields of a
 * declaration.
 */

import * as v from 'valibot'
import type { PathStepReason } from '../../model/reasons/path-step.js'
import { holdMsMax } from '../../model/traffic/http-route.js'
import type { Call, WaitingCall } from './call.js'
import { defineMethod, returns } from './define.js'
import type { List } from './objects.js'

/** The result of pausing or resuming a service's traffic. It names the nodes that have not confirmed. */
export interface Hold {
  /** The service's name. */
  readonly service: string
  /** The names of the live nodes that did not confirm. */
  readonly unconfirmed: readonly string[]
}

/** One check that `why` makes on the way from a URL to a task. */
export interface PathStep {
  /** What was checked. */
  readonly step: 'name' | 'listening node' | 'route' | 'certificate' | 'option' | 'healthy task' | 'port' | 'tunnel' | 'answer'
  /** `broken`: requests end here. */
  readonly state: 'ok' | 'warning' | 'broken'
  /** Set if the step could not be checked. Its state is then never `ok`. */
  readonly unknown?: boolean
  /** What was found, for a person to read. */
  readonly text: string
  /** Set for a published port and for a sleeping service. */
  readonly reason?: PathStepReason
}

/** The path of a request, from the name in its URL to the port of a task. */
export interface UrlWhy {
  /** The URL that was checked. */
  readonly url: string
  /** In the order in which a request takes them. */
  readonly steps: readonly PathStep[]
  /** The first broken step. Absent if the URL should respond. */
  readonly broken?: PathStep
  /** Set if the response came from a manager without quorum. */
  readonly stale?: boolean
}

/** The certificate of a host of the HTTP routes. */
export interface RouteCertificate {
  /** The host name that the certificate serves. */
  readonly host: string
  /** The name of a service with a route for the host. */
  readonly service: string
  /** The namespace of that service. Absent in `default`. */
  readonly namespace?: string
  /** Whether the cluster orders the certificate, or reads it from a secret. */
  readonly source: 'acme' | 'secret'
  /** `ordered`: the first order is under way. `failing`: the last order failed, which only the leader knows. */
  readonly state: 'valid' | 'ordered' | 'failing' | 'expiring' | 'expired'
  /** Absent while there is no certificate. */
  readonly notAfter?: Date
  /** A sentence with the cause. Absent in the states `valid` and `ordered`. */
  readonly problem?: string
}

/** A route's certificate, with its issuer, serial number and renewal state. */
export interface Certificate extends RouteCertificate {
  /** The common name of the issuer. Absent while there is no certificate. */
  readonly issuer?: string
  /** The serial number, in hex. Absent while there is no certificate. */
  readonly serial?: string
  /** When the cluster orders the next certificate. Only for `acme`. */
  readonly renewsAt?: Date
  /** Set while an order is under way. */
  readonly renewing?: boolean
}

/** `cluster.certificates`: lists and renews the TLS certificates of HTTP routes. */
export interface Certificates {
  /** Lists the certificates of the namespace's routes, by host. */
  list(o?: Call): Promise<List<Certificate>>
  /**
   * Orders a new certificate by ACME now. The old certificate serves until then. With `wait`, resolves with the new certificate.
   * @param host As the route names it, such as `*.example.com`.
   * @throws ERR_SKEIN_NOT_FOUND; ERR_SKEIN_PRECONDITION for a certificate from a secret, a used-up quota, or an order that fails
   */
  renew(host: string, o?: WaitingCall): Promise<Certificate>
}

const short = v.pipe(v.string(), v.nonEmpty(), v.maxLength(255))
const holdMessage = `expected 0 to ${holdMsMax} milliseconds; a hold lasts at most 30 s`

/** How long a deploy waits for the proxies to confirm its routes. @internal */
export const routesWaitMs = 10_000
const confirmedServicesMax = 10_000

/** @internal */
export const routeMethods = {
  /** A `forMs` of 0 ends the hold. */
  'routes.hold': defineMethod({
    params: v.strictObject({
      ref: short,
      forMs: v.pipe(v.number(holdMessage), v.minValue(0, holdMessage), v.maxValue(holdMsMax, holdMessage)),
    }),
    result: returns<Hold>(),
    target: { of: ({ ref, forMs }) => [ref, forMs === 0] },
    access: 'operators',
    keyRole: 'deployer',
    audit: 'always',
  }),
  /** Waits until every proxy serves the present routes of these services, by id. `problems` is empty if they all do. */
  'routes.confirm': defineMethod({
    params: v.strictObject({
      services: v.pipe(v.array(short), v.maxLength(confirmedServicesMax)),
      withinMs: v.pipe(v.number(), v.minValue(0), v.maxValue(routesWaitMs)),
    }),
    result: returns<{ readonly problems: string; readonly withoutPeer?: readonly string[] }>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'viewer',
  }),
  /** `addresses` are those of the URL's host, as the caller resolves it. */
  'routes.why': defineMethod({
    params: v.strictObject({ url: v.string(), addresses: v.pipe(v.array(short), v.maxLength(256)) }),
    result: returns<UrlWhy>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
  }),
}

/** @internal */
export const certificateMethods = {
  'certificates.list': defineMethod({
    result: returns<List<Certificate>>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
  }),
  /** Returns before the ACME order begins. */
  'certificates.renew': defineMethod({
    params: v.strictObject({ host: short }),
    result: returns<Certificate>(),
    target: ['host'],
    access: 'operators',
    keyRole: 'deployer',
    audit: 'always',
  }),
}
