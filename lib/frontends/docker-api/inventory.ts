/**
 * The Docker API's read-only `/images/json` and `/volumes` routes. If the server's access key may not list images or volumes,
 * they return those named in service specs.
 */

import { isSkeinError } from '../../base/errors.js'
import { sha256Hex } from '../../base/values/sha256.js'
import { isPath } from '../../model/data/volume.js'
import { hasTemplate } from '../../model/tasks/task-templates.js'
import type { Call } from '../../protocol/contract/call.js'
import type { Service } from '../../protocol/contract/service-state.js'
import { DockerError } from './errors.js'
import { compilePattern } from './pattern.js'
import { type ApiRoute, type DockerApiDeps, json, route } from './route.js'

export function inventoryRoutes(deps: DockerApiDeps): readonly ApiRoute[] {
  return [
    route('GET /images/json', async ({ query, call }) => {
      const filters = query.filters(['reference', 'dangling', 'label'])
      const images = filters.flag('dangling') || !filters.labels('label', {}) ? [] : await imagesOf(deps, call)
      return json(
        images.filter(({ RepoTags }) => filters.some('reference', (glob) => RepoTags.some((tag) => matchesReference(glob, tag)))),
      )
    }),
    route('GET /volumes', async ({ query, call }) => {
      const filters = query.filters(['name', 'driver', 'label', 'dangling'])
      const found = (await volumesOf(deps, call)).filter(
        ({ isUsed, volume: { Name, Driver, Labels } }) =>
          filters.flag('dangling') !== isUsed &&
          filters.pattern('name', Name) &&
          filters.exact('driver', Driver) &&
          filters.labels('label', Labels),
      )
      return json({ Volumes: found.map(({ volume }) => volume), Warnings: [] })
    }),
    route('GET /volumes/{name}', async ({ ref, call }) => {
      const found = (await volumesOf(deps, call)).find(({ volume }) => volume.Name === ref)
      if (found === undefined) throw new DockerError(404, `get ${ref}: no such volume`)
      return json(found.volume)
    }),
  ]
}

/** The images of the built-in registry, and those that services run. The cluster knows the size only of the former. */
async function imagesOf(deps: DockerApiDeps, call: Call) {
  const [services, stored] = await Promise.all([servicesOf(deps), deps.cluster.images.list(call).catch(unlessRejected)])
  const own = stored?.items ?? []
  const pulled = services.flatMap(({ name: service, updatedAt: at, spec: { task } }) => {
    if (task.image === undefined || own.some((image) => image.services.includes(service))) return []
    const [name = '', digest = Object.values(task.localImage?.ids ?? {}).find(Boolean)] = task.image.split('@')
    // Clients need an id, also for a tag that is not resolved yet.
    return { name, digest: digest ?? `sha256:${sha256Hex(name)}`, sizeBytes: 0, updatedAt: at }
  })
  const byId = new Map<string, { readonly tags: Set<string>; readonly sizeBytes: number; readonly at: Date }>()
  for (const { name, digest, sizeBytes, updatedAt: at } of [...own, ...pulled]) {
    const image = byId.get(digest) ?? { tags: new Set(), sizeBytes, at }
    image.tags.add(/:[^/]*$/.test(name) ? name : `${name}:latest`)
    byId.set(digest, image)
  }
  const unknown = { ParentId: '', RepoDigests: [], SharedSize: -1, Labels: {}, Containers: -1 }
  return [...byId].map(([Id, { tags, sizeBytes, at }]) => ({
    Id,
    RepoTags: [...tags],
    Size: sizeBytes,
    Created: Math.floor(at.getTime() / 1000),
    ...unknown,
  }))
}

function matchesReference(glob: string, tag: string): boolean {
  const matches = compilePattern(`^${glob.replaceAll('.', '\\.').replaceAll('*', '[^/]*')}$`)
  return matches(tag) || matches(tag.replace(/:[^/]*$/, ''))
}

async function volumesOf(deps: DockerApiDeps, call: Call) {
  const listed = (await deps.rights()).seesValues ? await deps.cluster.volumes.list(call).catch(unlessRejected) : undefined
  if (listed !== undefined)
    return listed.items.flatMap(({ name, services, copies }) =>
      isPath(name) ? [] : { isUsed: services.length > 0, volume: dockerVolume(name, copies[0]) },
    )
  const mounts = (await servicesOf(deps)).flatMap(({ spec }) => spec.task.mounts ?? []).filter((each) => each.type === 'volume')
  return [...new Map(mounts.map((mount) => [mount.source, mount]))].flatMap(([name, mount]) =>
    name === undefined || hasTemplate(name) ? [] : { isUsed: true, volume: dockerVolume(name, mount) },
  )
}

function dockerVolume(Name: string, { driver = 'local', mountpoint = '', labels = {} } = {}) {
  return { Name, Driver: driver, Mountpoint: mountpoint, Labels: labels, Scope: 'local', Options: {} }
}

async function servicesOf({ reads, cluster }: DockerApiDeps): Promise<readonly Service[]> {
  return (await reads.get('services', () => cluster.services.list())).items
}

/** A worker's credentials can list neither images nor volumes. */
function unlessRejected(error: unknown): undefined {
  if (!isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) throw error
}
