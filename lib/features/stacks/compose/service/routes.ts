/** Reads a Compose service's `x-skein-routes:`, the hosts and paths whose HTTP requests skein's proxy sends to it. */
import { type Route, shortRoute } from '../../../../model/traffic/http-route.js'
import { recordError } from '../diagnostics.js'
import { readFlag, readMemory, readText } from '../fields.js'
import { choiceOf, type FieldReader, fieldAt, listOf, mapOf, omitUndefined } from '../readers.js'
import type { PayloadNames } from './file-context.js'
import { readPort } from './health.js'
import { fieldsOf, rejectEmptyAccessRules, routeOptionReaders } from './route-options.js'

export function routesReader(secrets: PayloadNames): FieldReader<readonly Route[]> {
  const readSecret: FieldReader<string> = (field, diagnostics) => {
    const key = readText(field, diagnostics)
    return (
      key && (secrets.get(key) ?? recordError(field, `no secret ${key} at the top level; add it under \`secrets\``, diagnostics))
    )
  }
  /**
   * @composeKeys services.x-skein-routes
   * - `host`, `path`, `port`: The route matches this host and path prefix, and passes requests to this port of the task.
   * - `strip_path`: With `true`, the prefix is removed from the request's path.
   * - `tls`: The certificate for [HTTPS](docs/guides/https.md) comes from `acme`, or from the secrets that a map names.
   * - `redirect`: This decides whether HTTP requests are redirected to HTTPS.
   * - `max_body`: Larger request bodies get status 413.
   * - `h2c`: With `true`, the task speaks HTTP/2 without TLS, as gRPC servers do.
   */
  const readKeys = mapOf({
    host: readText,
    path: readText,
    port: readPort,
    strip_path: readFlag,
    tls: tlsReader(readSecret),
    redirect: readFlag,
    max_body: readMemory,
    h2c: readFlag,
    ...routeOptionReaders(readSecret),
  })
  return listOf((field, diagnostics): Route => {
    if (field.source.kind === 'scalar') return shortRoute(field.source.text)
    rejectEmptyAccessRules(field, diagnostics)
    return fieldsOf(readKeys(field, diagnostics))
  }, 'a list of routes')
}

/**
 * @composeKeys services.x-skein-routes.tls
 * - `secret`, `key_secret`: These name the secret with the certificate chain, and the one with the private key if that is
 *   separate.
 */
function tlsReader(readSecret: FieldReader<string>): FieldReader<Route['tls']> {
  return (field, diagnostics) => {
    if (field.source.kind === 'scalar') return choiceOf('acme')(field, diagnostics)
    const before = diagnostics.problems.length
    const { secret, key_secret: keySecret } = mapOf({ secret: readSecret, key_secret: readSecret })(field, diagnostics)
    if (secret !== undefined) return { secret, ...omitUndefined({ keySecret }) }
    if (diagnostics.problems.length > before) return undefined
    return recordError(fieldAt(field, 'secret'), 'missing; name the secret that holds the certificate', diagnostics)
  }
}
