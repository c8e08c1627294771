/**
 * Summarises the guarantees ("promises") of a spec: where each mount's data lives, and which access rules (`guards`) protect each
 * route. The Docker API frontend and stack export must preserve these, or report what differs.
 */

import type { Mount } from '../data/mount.js'
import { describeMountSource } from '../data/storage-locations.js'
import { dataOf } from '../data/volume.js'
import { hasTemplate } from '../tasks/task-templates.js'
import { routeKey } from '../traffic/http-route.js'
import { guardsOf } from '../traffic/route-guards.js'
import type { RouteOptions } from '../traffic/route-options.js'
import { resolveServiceSpec } from './resolve-service.js'
import type { ResolvedServiceSpec, ServiceSpec } from './service.js'

export interface MountPromise {
  readonly target: string
  /** The data that the target shows, such as `the volume shop_db`. */
  readonly data: string
  readonly isWritten: boolean
  /** `bound`: the tasks stay on the node that has the data. `shared`: any node's data will do. */
  readonly tie: 'bound' | 'shared' | 'unbound'
  /** All replicas name the same data. */
  readonly isCommon: boolean
}

export interface SpecPromises {
  /** In the order of `task.mounts`. */
  readonly mounts: readonly MountPromise[]
  readonly routes: readonly { readonly key: string; readonly guards: RouteOptions }[]
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function promisesOf(spec: ServiceSpec): SpecPromises {
  const { resolved } = resolveServiceSpec(spec)
  return {
    mounts: (resolved.task.mounts ?? []).map((mount) => promiseOfMount(resolved, mount)),
    routes: (spec.routes ?? []).map((route) => ({
      key: routeKey(route),
      guards: Object.fromEntries(guardsOf(route).map((guard) => [guard, route[guard]])),
    })),
  }
}

/** False if each task or node has data of its own. */
export function isCommon(mount: Mount): boolean {
  if (mount.type === 'tmpfs' || mount.source === undefined) return false
  return !(hasTemplate(mount.source) && /\.(?:Task|Node)\./.test(mount.source))
}

function promiseOfMount(spec: ResolvedServiceSpec, mount: Mount): MountPromise {
  // Look at this mount alone, for replica 1. `data` is set if it is node-local data that the replica must follow.
  const [data] = dataOf({ ...spec, task: { ...spec.task, mounts: [mount] } }, spec.name, 1)
  return {
    target: mount.target.replace(/(?<=.)\/+$/, ''),
    data: describeMountSource(mount).replace(/(?<=\S)\/+$/, ''),
    isWritten: mount.readOnly !== true,
    tie: data !== undefined ? 'bound' : mount.type !== 'tmpfs' && mount.shared ? 'shared' : 'unbound',
    isCommon: isCommon(mount),
  }
}
