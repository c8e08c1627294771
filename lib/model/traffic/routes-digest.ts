import { createHash } from 'node:crypto'
import type { CatalogService } from './catalog.js'

/** Equal on the leader and in a proxy if both have the same routes of the service. Certificates are no part of it. */
export function routesDigest(service: CatalogService | undefined): string {
  const { routes } = service?.guarded ?? service ?? {}
  // An encoder may turn `undefined` into `null`.
  const text = JSON.stringify([routes, service?.ports, service?.users], (_key, value: unknown) => value ?? undefined)
  return createHash('sha256').update(text).digest('base64url')
}
