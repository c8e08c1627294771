/**
 * drill/images: builds the images for the drill (the fault-injection test). These are stand-ins for the public images that
 * examples/shop uses, made from Debian's programs, and releases of the shop itself.
 *
 * Engines find the stand-ins by using the registry as their mirror. Must never know: anything in lib/.
 * @module
 */
import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { baseFiles, busybox, librariesOf, type StandIn, setpriv } from './base.js'
import { copies, type Files, packLayer } from './layer.js'
import { nginx } from './nginx.js'
import { node } from './node.js'
import { postgres, postgresVersion } from './postgres.js'
import { redis } from './redis.js'
import { Registry, type StoredBlob } from './registry.js'
import { appFiles, type Behaviour, publicNames, releaseOf } from './shop.js'

export interface ShopImages {
  /** Pushes `REGISTRY/shop:NAME`, whose VERSION is the name, and returns that reference. */
  release(name: string, behaviour: Behaviour): Promise<string>
}

/** Names the missing Debian packages, or returns undefined if the images can be made. */
export function imagesBlocker(): string | undefined {
  const installed = {
    'busybox-static': existsSync(busybox),
    'util-linux': existsSync(setpriv),
    postgresql: postgresVersion() !== undefined,
    'redis-server': redis.programs.every(existsSync),
    'nginx-light': nginx.programs.every(existsSync),
  }
  const missing = Object.entries(installed).flatMap(([name, isInstalled]) => (isInstalled ? [] : [name]))
  return missing.length > 0 ? `not installed: ${missing.join(', ')}` : undefined
}

/** Publishes the stand-ins as `library/NAME:TAG` in the registry at host:port. Nothing stays in `scratchDir`. */
export async function publishImages(registry: string, scratchDir: string): Promise<ShopImages> {
  await mkdir(scratchDir, { recursive: true })
  const target = new Registry(registry)
  const upload = async (repository: string, files: Files) => target.upload(repository, await packLayer(files, scratchDir))

  // The base layer has the libraries of nginx and Node, most of which the other programs need too.
  const common = await librariesOf([setpriv, ...nginx.programs, ...node.programs])
  const base = upload('base', { ...(await baseFiles()), ...copies(common) })

  async function publish(reference: string, { programs, files, settings }: StandIn): Promise<StoredBlob[]> {
    const [name, tag = 'latest'] = reference.split(':')
    const repository = `library/${name}`
    const libraries = (await librariesOf(programs)).filter((path) => !common.includes(path))
    const layers = await Promise.all([base, upload(repository, { ...files, ...copies(libraries) })])
    await target.putImage(repository, tag, layers, settings)
    return layers
  }

  const names = publicNames()
  const [nodeLayers, app] = await Promise.all([
    publish(names.node, node),
    upload('shop', appFiles()),
    publish(names.postgres, postgres()),
    publish(names.redis, redis),
    publish(names.nginx, nginx),
    base,
  ])
  return {
    async release(name, behaviour) {
      const { files, settings } = releaseOf(name, behaviour)
      await target.putImage('shop', name, [...nodeLayers, app, await upload('shop', files)], settings)
      return `${registry}/shop:${name}`
    },
  }
}
