/** Stand-in images for the tests' Kubernetes, which reaches no registry. Each is loaded straight into the node. */
import { createHash } from 'node:crypto'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { baseFiles, librariesOf, type StandIn, searchPath, setpriv } from '../simulation/drill/images/base.js'
import { copies, type Files, packLayer, run, script } from '../simulation/drill/images/layer.js'
import { nginx } from '../simulation/drill/images/nginx.js'
import { node } from '../simulation/drill/images/node.js'
import { postgres } from '../simulation/drill/images/postgres.js'
import { redis } from '../simulation/drill/images/redis.js'
import type { ImageSettings } from '../simulation/drill/images/registry.js'
import { appFiles, type Behaviour, publicNames, releaseOf } from '../simulation/drill/images/shop.js'
import { projectDir } from '../simulation/drill/site/software.js'
import { containerdSocket, home, pathOf } from './kube-node.js'

/** A tag other than `latest` keeps Kubernetes from pulling. */
export const busyboxImage = 'busybox:1'

let nodeLayers: Promise<string[]> | undefined
let skeinLayer: Promise<string> | undefined
let publicImages: Promise<unknown> | undefined

/** Loads busybox under this name, with further files. Resolves to the name. */
export async function loadBusybox(name: string, files: Files = {}, settings: Partial<ImageSettings> = {}): Promise<string> {
  const layers = await Promise.all([baseFiles().then(layerOf), layerOf(files)])
  return load(name, layers, { Env: [`PATH=${searchPath}`], Cmd: ['sh'], ...settings })
}

/**
 * Loads Node and the built package under this name, with further files. Resolves to the name.
 * The command `skein` is on the path, and programs in /app can import `skein`.
 */
export async function loadSkein(name: string, files: Files = {}, settings: Partial<ImageSettings> = {}): Promise<string> {
  skeinLayer ??= layerOf(skeinFiles())
  const layers = await Promise.all([withNode(), skeinLayer, layerOf(files)])
  return load(name, layers.flat(), { ...node.settings, WorkingDir: '/app', ...settings })
}

/** Loads a release of examples/shop under this name, and the stand-ins of the public images that the shop names. */
export async function loadShop(name: string, behaviour: Behaviour = 'good'): Promise<string> {
  const names = publicNames()
  const standIns = { [names.postgres]: postgres(), [names.redis]: redis, [names.nginx]: nginx }
  publicImages ??= Promise.all(Object.entries(standIns).map(async ([each, it]) => load(each, await layersOf(it), it.settings)))
  const { files, settings } = releaseOf(name.slice(name.lastIndexOf(':') + 1), behaviour)
  const [base, app] = await Promise.all([withNode(), layerOf({ ...appFiles(), ...files }), publicImages])
  return load(name, [...base, app], settings)
}

function withNode(): Promise<string[]> {
  nodeLayers ??= layersOf(node)
  return nodeLayers
}

/** The layers of an image built from this host's programs: the busybox base, then its files and their shared libraries. */
async function layersOf({ programs, files }: StandIn): Promise<string[]> {
  const libraries = copies(await librariesOf([setpriv, ...programs]))
  return Promise.all([baseFiles().then(layerOf), layerOf({ ...files, ...libraries })])
}

function skeinFiles(): Files {
  const lock: { packages: Record<string, { dev?: boolean; optional?: boolean; devOptional?: boolean }> } = JSON.parse(
    readFileSync(join(projectDir, 'package-lock.json'), 'utf8'),
  )
  const needed = Object.entries(lock.packages).filter(
    ([path, { dev, optional, devOptional }]) => path.lastIndexOf('node_modules/') === 0 && !dev && !optional && !devOptional,
  )
  return Object.fromEntries([
    ...needed.map(([path]) => [`/app/${path}`, { copy: join(projectDir, path) }]),
    ...['package.json', 'dist/npm'].map((path) => [`/app/node_modules/skein/${path}`, { copy: join(projectDir, path) }]),
    ['/usr/local/bin/skein', script('exec node /app/node_modules/skein/dist/npm/cli.js "$@"\n')],
  ])
}

/** Keeps the layer in a file that is named after its digest. Resolves to the digest. */
async function layerOf(files: Files): Promise<string> {
  const bytes = await packLayer(files, home)
  const digest = createHash('sha256').update(bytes).digest('hex')
  // Another image may have the same layer, and tar may be reading it now.
  if (!existsSync(join(home, digest))) writeFileSync(join(home, digest), bytes)
  return digest
}

/** Imports an archive in the form of `docker save`. */
async function load(name: string, layers: readonly string[], config: ImageSettings): Promise<string> {
  const dir = mkdtempSync(join(home, 'image-'))
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch
  const rootfs = { type: 'layers', diff_ids: layers.map((digest) => `sha256:${digest}`) }
  writeFileSync(join(dir, 'config.json'), JSON.stringify({ architecture, os: 'linux', config, rootfs }))
  writeFileSync(join(dir, 'manifest.json'), JSON.stringify([{ Config: 'config.json', RepoTags: [name], Layers: layers }]))
  await run('tar', ['-cf', 'image.tar', 'manifest.json', 'config.json', '-C', home, ...layers], { cwd: dir })
  await run(pathOf('ctr'), ['-a', containerdSocket, '-n', 'k8s.io', 'images', 'import', 'image.tar'], { cwd: dir })
  rmSync(dir, { recursive: true })
  return name
}
