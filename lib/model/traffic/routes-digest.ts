import { createHash } from 'node:crypto'
import type { CatalogService } from './catalog.js'

/** Cached, because the leader compares the same catalog entries with every node. */
const digests = new WeakMap<CatalogService, string>()

/**
 * A digest of a service's routes, ports and basic auth users, by which the leader checks that a proxy is up to date. Certificates
 * are not included.
 */
export function routesDigest(service: CatalogService | undefined): string {
  if (service === undefined) return ''
  const digest = digests.get(service) ?? digestOf([service.routes, service.ports, service.users])
  digests.set(service, digest)
  return digest
}

function digestOf(parts: readonly unknown[]): string {
  // An encoder may turn `undefined` into `null`.
  const text = JSON.stringify(parts, (_key, value: unknown) => value ?? undefined)
  return createHash('sha256').update(text).digest('base64url')
}
