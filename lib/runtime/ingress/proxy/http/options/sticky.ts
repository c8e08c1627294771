/**
 * The `sticky` option of an HTTP route: a cookie keeps each client on one task. It holds a digest of the task's id, so it works
 * on every node.
 */
import { sha256Hex } from '../../../../../base/values/sha256.js'
import type { CatalogService, CatalogTask } from '../../../../../model/traffic/catalog.js'
import type { RouteOptions, StickyCookie } from '../../../../../model/traffic/route-options.js'
import type { Catalog } from '../../../../discovery/index.js'
import type { RouteStep } from '../request-context.js'

/** The catalog returns the same list until a task changes. */
const byDigest = new WeakMap<readonly CatalogTask[], ReadonlyMap<string, string>>()
/**
 * Recognises Engine.IO, the transport of socket.io. By default, its client keeps no cookies outside a browser or across origins,
 * so it is balanced by source address.
 */
const engineIo = /[?&]EIO=\d/

export function sticky(
  { sticky: options }: RouteOptions,
  { id }: CatalogService,
  catalog: Pick<Catalog, 'ready'>,
): RouteStep | undefined {
  if (!options) return undefined
  const settings: StickyCookie = options === true ? {} : options
  const { cookie: name = `skein-${digestOf(id).slice(0, 8)}`, maxAgeMs, httpOnly = true, sameSite, domain, secure } = settings
  const attributes = [
    '; Path=/',
    domain === undefined ? '' : `; Domain=${domain}`,
    maxAgeMs === undefined ? '' : `; Max-Age=${Math.floor(maxAgeMs / 1000)}`,
    httpOnly ? '; HttpOnly' : '',
    sameSite === undefined ? '' : `; SameSite=${sameSite.charAt(0).toUpperCase()}${sameSite.slice(1)}`,
  ].join('')
  return (request) => {
    const tasks = tasksByDigest(catalog.ready(id))
    // A browser may hold several cookies of one name, for other paths and domains.
    const preferred = (request.header('cookie') ?? '')
      .split(';')
      .map((pair) => pair.trim())
      .flatMap((pair) => (pair.startsWith(`${name}=`) && tasks.get(pair.slice(name.length + 1))) || [])
      .at(0)
    request.preferredTask = preferred
    if (engineIo.test(request.target.query)) request.balance = 'source'
    request.onResponse(({ task, headers }) => {
      // A missing asset that was fetched from a task of another version must not move the client to that task.
      if (task === undefined || task === preferred || request.isOnOtherVersion) return
      const isSecure = secure ?? request.client.scheme === 'https'
      headers.push('Set-Cookie', `${name}=${digestOf(task)}${attributes}${isSecure ? '; Secure' : ''}`)
    })
  }
}

function tasksByDigest(ready: readonly CatalogTask[]): ReadonlyMap<string, string> {
  const tasks = byDigest.get(ready) ?? new Map(ready.map(({ id }) => [digestOf(id), id]))
  byDigest.set(ready, tasks)
  return tasks
}

function digestOf(id: string): string {
  return sha256Hex(id).slice(0, 16)
}
