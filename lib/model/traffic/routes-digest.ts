import { createHash } from 'node:crypto'
import type { CatalogService } from './catalog.js'

/** The leader asks every node about the same entries. */
const digests = new WeakMap<CatalogService, string>()

/** Equal on the leader and in a proxy if both have the same routes of the service. Certificates are no part of it. */
export function routesDigest(service: CatalogService | undefined): string {
  if (service === undefined) return ''
  const digest = digests.get(service) ?? digestOf([(service.guarded ?? service).routes, service.ports, service.users])
  digests.set(service, digest)
  return digest
}

function digestOf(parts: readonly unknown[]): string {
  // An encoder may turn `undefined` into `null`.
  const text = JSON.stringify(parts, (_key, value: unknown) => value ?? undefined)
  return createHash('sha256').update(text).digest('base64url')
}
