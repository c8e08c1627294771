/**
 * Installs Node and the skein releases for the hosts of the drill (the chaos test). They see the directory at /run/software,
 * where the peer's user may read it.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { earlierUndici, lacksRelease, lastRelease, releaseArchive, unpack } from '../../../support/earlier-releases.js'

export const projectDir = fileURLToPath(new URL('../../../../..', import.meta.url))

/** `current` is the release under test, and `rebuilt` another installation of it. */
export type Release = 'current' | 'rebuilt' | 'previous'

/** @param archive A packed release to test in place of this build. */
export function installSoftware(dir: string, archive: string | undefined): void {
  for (const part of ['bin', 'node_modules', 'current', 'previous']) mkdirSync(join(dir, part), { recursive: true })
  writeFileSync(join(dir, 'bin', 'node'), '')
  execFileSync('mount', ['--bind', process.execPath, join(dir, 'bin', 'node')])
  execFileSync('mount', ['--bind', '-o', 'ro', realpathSync(join(projectDir, 'node_modules')), join(dir, 'node_modules')])
  // A copy, so that a build during the drill changes nothing.
  if (archive === undefined)
    for (const part of ['package.json', 'dist/npm'])
      cpSync(join(projectDir, part), join(dir, 'current', part), { recursive: true })
  else unpack(archive, join(dir, 'current'))
  execFileSync('cp', ['-al', join(dir, 'current'), join(dir, 'rebuilt')])
  if (!lacksRelease(lastRelease)) {
    unpack(releaseArchive(lastRelease), join(dir, 'previous'))
    cpSync(earlierUndici, join(dir, 'previous', 'node_modules', 'undici'), { recursive: true })
  }
  const launcher = '#!/bin/sh\nexec node "/run/software/$RELEASE/dist/npm/cli.js" "$@"\n'
  writeFileSync(join(dir, 'bin', 'skein'), launcher, { mode: 0o755 })
}
