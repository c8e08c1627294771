/**
 * Helpers that write a Compose project to a temporary directory, and run the skein CLI on it in-process, with fake dependencies.
 */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { CliDeps } from '../../../../../../lib/frontends/cli/index.js'
import { fakeDeps, run } from '../../../../../support/cli/fake-deps.js'

export interface Project {
  readonly files: Readonly<Record<string, string>>
  /** The shell's variables. */
  readonly env?: Readonly<Record<string, string>>
  /** Compose's flags. */
  readonly flags?: string
  /** Where commands run, inside the project. */
  readonly cwd?: string
}

/** A directory outside the repository, so that no file above it is found. */
export function makeScratchDir(t: { teardown(action: () => void): void }): string {
  const dir = realpathSync(mkdtempSync(join(tmpdir(), 'skein-readings-')))
  t.teardown(() => rmSync(dir, { recursive: true }))
  return dir
}

/** Writes the project into `dir`, and returns the directory in which its commands run. */
export function writeProject(dir: string, { files, cwd = '.' }: Project): string {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, path)), { recursive: true })
    writeFileSync(join(dir, path), text)
  }
  mkdirSync(join(dir, cwd), { recursive: true })
  return join(dir, cwd)
}

/** The flags as `skein deploy` and `skein stack` take them. */
export function stackFlags({ flags = '' }: Project): string {
  return flags.replace(/(?<=^| )-p /, '').replace(/(?<=^| )-f /g, '-c ')
}

export async function skein(cwd: string, { env }: Pick<Project, 'env'>, line: string, more: Partial<CliDeps> = {}) {
  const deps = fakeDeps({ cwd, env: { SKEIN_CONNECT: 'skein://token@127.0.0.1:7946', ...env }, ...more })
  return { code: await run(deps, line), out: deps.out(), err: deps.err() }
}
