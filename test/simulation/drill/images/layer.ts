/** Layers of images, as uncompressed tar archives. The same files give the same digest. */
import { execFile } from 'node:child_process'
import { chmod, cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'

/** A copy of this machine's file or directory, a text, a symbolic link, or an empty directory. All belong to root. */
type Entry =
  | { readonly copy: string }
  | { readonly text: string; readonly mode?: number }
  | { readonly link: string }
  | { readonly directoryMode: number }

/** Entries by their absolute path in the image. */
export type Files = Readonly<Record<string, Entry>>

export const run = promisify(execFile)

/** Puts files of this machine at the same paths in the image. */
export function copies(paths: readonly string[]): Files {
  return Object.fromEntries(paths.map((path) => [path, { copy: path }]))
}

export function script(lines: string): Entry {
  return { text: `#!/bin/sh\nset -eu\n${lines}`, mode: 0o755 }
}

export async function packLayer(files: Files, scratchDir: string): Promise<Buffer> {
  const root = await mkdtemp(join(scratchDir, 'layer-'))
  const archive = `${root}.tar`
  try {
    await Promise.all(Object.entries(files).map(([path, entry]) => writeEntry(join(root, path), entry)))
    // The mode makes the files readable by a service's user, whatever the umask is.
    const uniform = ['--sort=name', '--mtime=2026-01-01 00:00Z', '--owner=0', '--group=0', '--numeric-owner', '--mode=a+rX']
    await run('tar', [...uniform, '--blocking-factor=128', '-C', root, '-cf', archive, '.'])
    return await readFile(archive)
  } finally {
    await Promise.all([root, archive].map((path) => rm(path, { recursive: true, force: true })))
  }
}

export async function writeEntry(path: string, entry: Entry): Promise<void> {
  await mkdir(dirname(path), { recursive: true })
  if ('copy' in entry) return cp(entry.copy, path, { recursive: true, dereference: true })
  if ('text' in entry) return writeFile(path, entry.text, { mode: entry.mode ?? 0o644 })
  if ('link' in entry) return symlink(entry.link, path)
  await mkdir(path, { recursive: true })
  await chmod(path, entry.directoryMode)
}
