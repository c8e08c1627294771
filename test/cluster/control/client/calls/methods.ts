import { createCache } from '../../../../../lib/features/cache/cache.js'
import { createQueue } from '../../../../../lib/features/queues/queue.js'
import type { Client } from '../../../../../lib/index.js'

/** The methods of a peer or client, its queues and its caches, by their public names, such as `services.create`. */
export function methodsOf(api: Client): ReadonlyMap<string, (...args: unknown[]) => unknown> {
  const members: Record<string, unknown> = { queue: createQueue(api, 'mail'), cache: createCache(api, 'pages') }
  for (let owner = api; owner !== Object.prototype; owner = Object.getPrototypeOf(owner))
    for (const name of Object.getOwnPropertyNames(owner)) members[name] = Reflect.get(api, name)
  // These are not in the type `Peer`.
  for (const name of ['constructor', 'start', 'abandon']) delete members[name]
  return new Map(
    Object.entries(members).flatMap(([name, member]) =>
      typeof member === 'function'
        ? [[name, member.bind(api)] as const]
        : Object.entries(member ?? {}).flatMap(([key, method]) =>
            typeof method === 'function' ? [[`${name}.${key}`, method.bind(member)] as const] : [],
          ),
    ),
  )
}
