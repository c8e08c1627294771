/** The web dashboard's options and their validation. A peer or a client process can serve the dashboard. */

import * as v from 'valibot'
import { SkeinError } from '../base/errors.js'
import { parseHostPort } from '../base/host-port.js'
import { warnOfUnknownOptions } from '../base/values/unknown-options.js'
import { isAddressRange } from './traffic/address-ranges.js'

/** Where the dashboard listens, with which certificate, and behind which proxies. */
export interface DashboardOptions {
  /** host:port. Default: a free port on loopback. */
  readonly listen?: string | undefined
  /** Serves HTTPS, so that access keys may sign in from other hosts. */
  readonly tls?:
    | {
        /** The certificate chain, as PEM. */
        readonly cert: string | Uint8Array
        /** The private key, as PEM. */
        readonly key: string | Uint8Array
      }
    | undefined
  /** The addresses or ranges of proxies that terminate TLS in front of the dashboard. Only their `X-Forwarded-Proto` is trusted. */
  readonly trustedProxies?: readonly string[] | undefined
}

export const dashboardKeysMessage = "expected { listen: 'host:port', tls: { cert, key }, trustedProxies } and no other key"

const pem = v.custom<string | Uint8Array>(
  (value) => (typeof value === 'string' || value instanceof Uint8Array) && value.length > 0,
  'expected PEM, as text or bytes',
)

/** @internal */
export const dashboardOptionsSchema = v.strictObject({
  listen: v.optional(
    v.pipe(
      v.string(),
      v.check((text) => parseHostPort(text) !== undefined, 'expected host:port, such as 127.0.0.1:8800 or [::1]:0'),
    ),
  ),
  tls: v.optional(v.strictObject({ cert: pem, key: pem }, 'expected { cert, key }')),
  trustedProxies: v.optional(
    v.pipe(
      v.array(v.pipe(v.string(), v.check(isAddressRange, 'expected an IP address, or a range such as 10.0.0.0/8'))),
      v.maxLength(1_000, 'expected at most 1000 ranges'),
    ),
  ),
})

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION; the message never shows a private key */
export function checkDashboardOptions(inputOptions: DashboardOptions): DashboardOptions {
  const { success, issues } = v.safeParse(dashboardOptionsSchema, inputOptions)
  if (success) return inputOptions
  const [issue] = issues
  const option = v.getDotPath(issue) ?? 'options'
  const got = option.startsWith('tls') ? '' : `, got ${issue.received}`
  const message = issue.type === 'strict_object' ? dashboardKeysMessage : `${issue.message}${got}`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `dashboard: ${option}: ${message}`, { option })
}

/** Whether the options of `dashboard.link` ask for a link that can operate the cluster. @internal */
export function asksToOperate(o: { readonly operate?: boolean | undefined } | undefined): boolean {
  warnOfUnknownOptions('dashboard.link', o, ['operate'])
  return o?.operate === true
}
