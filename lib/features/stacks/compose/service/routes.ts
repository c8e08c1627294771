/** Reads `x-skein-routes:` of a service. */
import { type Route, shortRoute } from '../../../../model/traffic/http-route.js'
import { recordError } from '../diagnostics.js'
import { readFlag, readMemory, readText } from '../fields.js'
import { choiceOf, defined, fieldAt, listOf, mapOf, type Reader } from '../readers.js'
import type { PayloadNames } from './file-context.js'
import { readPort } from './health.js'
import { fieldsOf, rejectEmptyGuards, routeOptionReaders } from './route-options.js'

export function routesReader(secrets: PayloadNames): Reader<readonly Route[]> {
  const readSecret: Reader<string> = (field, findings) => {
    const key = readText(field, findings)
    return (
      key && (secrets.get(key) ?? recordError(field, `no secret ${key} at the top level; add it under \`secrets\``, findings))
    )
  }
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
  return listOf((field, findings): Route => {
    if (field.source.kind === 'scalar') return shortRoute(field.source.text)
    rejectEmptyGuards(field, findings)
    return fieldsOf(readKeys(field, findings))
  }, 'a list of routes')
}

function tlsReader(readSecret: Reader<string>): Reader<Route['tls']> {
  return (field, findings) => {
    if (field.source.kind === 'scalar') return choiceOf('acme')(field, findings)
    const before = findings.problems.length
    const { secret, key_secret: keySecret } = mapOf({ secret: readSecret, key_secret: readSecret })(field, findings)
    if (secret !== undefined) return { secret, ...defined({ keySecret }) }
    if (findings.problems.length > before) return undefined
    return recordError(fieldAt(field, 'secret'), 'missing; name the secret that holds the certificate', findings)
  }
}
