/** Packages the running installation of skein and its npm dependencies as a tarball, for upload to a server. */

import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join, posix } from 'node:path'
import { gzipSync } from 'node:zlib'
import { SkeinError } from '../../base/errors.js'
import { sha256Hex } from '../../base/values/sha256.js'
import { archiveEnd, headerOf, paddingOf } from '../../runtime/files/tar.js'

export interface Tarball {
  /** The version and a digest of the files, such as `0.6.0-1f3a9c07d2`. */
  readonly name: string
  /** A tar archive, with gzip. */
  archive(): Uint8Array
}

export interface SkeinBuild {
  readonly skein: Tarball
  /** Undefined if acme-client is not installed beside skein. */
  readonly acme: Tarball | undefined
  /** The command that installs acme-client where this skein finds it. */
  readonly acmeCommand: string
}

/**
 * Files to leave out: sources, source maps, types, skein's CommonJS build, and native code built for another system. Without
 * them, the digest is the same on every laptop.
 */
const unneeded =
  /\.(?:map|[cm]?ts|cc|h)$|^dist\/npm\/(?:types|.*\.cjs)$|^build\/(?:Release|Debug|Makefile|.*\.(?:mk|gypi|Makefile)$)|^prebuilds\/(?!linux-(?:x64|arm64))|(?:^|\/)\./

/** @throws {SkeinError} ERR_SKEIN_MODULE_MISSING */
export function packSkein(root = dirname(createRequire(import.meta.url).resolve('skein/package.json'))): SkeinBuild {
  const acme = findPackage(root, 'acme-client')
  const isGlobal = /[\\/](?:lib|npm)[\\/]node_modules[\\/]skein$/.test(root)
  return {
    skein: pack(root, ['package.json', 'dist/npm']),
    acme: acme === undefined ? undefined : pack(acme, ['']),
    acmeCommand: `npm install ${isGlobal ? '--global ' : ''}acme-client`,
  }
}

function pack(root: string, parts: readonly string[]): Tarball {
  const files = new Map<string, Buffer>()
  const add = (from: string, path: string, location: string): void => {
    const source = join(from, path)
    if (unneeded.test(path) || path === 'node_modules') return
    if (!statSync(source).isDirectory()) files.set(posix.join(location, path), readFileSync(source))
    else for (const name of readdirSync(source).sort()) add(from, posix.join(path, name), location)
  }
  for (const [location, from] of layOut(root)) for (const part of location === '.' ? parts : ['']) add(from, part, location)
  const blocks = [...files].flatMap(([path, bytes]) => {
    const entry = { path: Buffer.from(path).toString('latin1'), mode: 0o644, sizeBytes: bytes.length, modifiedMs: 0 }
    return [headerOf({ ...entry, type: 'file' }), bytes, paddingOf(bytes.length)]
  })
  const tar = Buffer.concat([...blocks, archiveEnd])
  let archive: Uint8Array | undefined
  const name = `${manifestOf(root).version}-${sha256Hex(tar).slice(0, 10)}`
  return { name, archive: () => (archive ??= gzipSync(tar)) }
}

/**
 * Maps each package's path in the tarball to its folder on disk. Optional dependencies are left out, because they contain native
 * code.
 */
function layOut(root: string): ReadonlyMap<string, string> {
  const locations = new Map([['.', root]])
  for (const [location, from] of locations)
    for (const name of Object.keys(manifestOf(from).dependencies ?? {})) {
      if (name in (manifestOf(from).optionalDependencies ?? {})) continue
      const found = findPackage(from, name)
      const message = `${name}, which ${from} needs, is not installed; install skein again`
      if (found === undefined) throw new SkeinError('ERR_SKEIN_MODULE_MISSING', message, { module: name })
      const within = (folder: string) => posix.join(folder, 'node_modules', name)
      let nearest = location
      while (nearest !== '.' && !locations.has(within(nearest))) nearest = posix.dirname(nearest)
      const visible = locations.get(within(nearest))
      if (visible === undefined) locations.set(within('.'), found)
      else if (manifestOf(visible).version !== manifestOf(found).version) locations.set(within(location), found)
    }
  return locations
}

/** Searches as `import` does, but also finds a package that does not export its package.json. */
function findPackage(from: string, name: string): string | undefined {
  const candidate = join(from, 'node_modules', name)
  if (existsSync(join(candidate, 'package.json'))) return realpathSync(candidate)
  return dirname(from) === from ? undefined : findPackage(dirname(from), name)
}

function manifestOf(folder: string): { version: string; dependencies?: object; optionalDependencies?: object } {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
}
