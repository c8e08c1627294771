/**
 * The first stages of loading Compose files: which variables apply, which files make up the project, and where its directory is.
 * `dialect` selects the rules of `docker compose` or of `docker stack deploy` (Swarm).
 */

import { delimiter } from 'node:path'
import { SkeinError } from '../../../base/errors.js'
import { dirname, resolve } from '../../../base/paths.js'
import { composeNames, overrideNames } from '../../../model/stacks/compose-files.js'
import type { Note } from '../../../model/stacks/note.js'
import type { StackMode } from '../../../model/stacks/stack-mode.js'
import { readLaterEnvText, settingsAmong, valuesOf } from './source/env-file.js'
import { readEnvOption, warningsOf } from './source/env-option.js'
import { type Environment, InterpolationError, valueIn } from './source/interpolate.js'
import { type FileContent, type ReadFile, ReferencedFiles } from './source/referenced-files.js'
import { Variables } from './source/variables.js'

/** The caller's settings for a project. */
export interface ProjectRequest {
  /** Without them, `search` finds the files. */
  readonly files: readonly string[] | undefined
  readonly env: Environment
  /** Absolute. */
  readonly cwd: string
  readonly read: ReadFile
  /** The files of `--env-file`. */
  readonly envFiles?: readonly string[] | undefined
  /** The value of `--project-directory`. */
  readonly projectDir?: string | undefined
  readonly search?: FileSearch | undefined
}

export interface FileSearch {
  exists(path: string): boolean
  /** The command is `skein compose`, which knows only Compose's file names. */
  readonly isCompose: boolean
}

export interface ProjectSettings {
  readonly files: readonly string[]
  /** Absolute; relative paths start here. */
  readonly dir: string
  /** The shell's variables, which override those of `--env-file`. */
  readonly env: Environment
  /** The `.env` files for the variables that `env` lacks. The first wins. */
  readonly dotEnvs: readonly string[]
  readonly warnings: readonly Note[]
}

export const standardInput = '-'
/** Paths of pipes and devices, as `/dev/stdin` and those of `<(…)`. */
const deviceForm = /^\/(?:dev|proc)\//
const composeStems = ['compose', 'docker-compose']
const stackStems = ['stack', 'docker-stack']

type Load = (path: string) => Promise<FileContent>

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export async function settingsOf(request: ProjectRequest, dialect: StackMode, load: Load): Promise<ProjectSettings> {
  const { cwd, projectDir } = request
  const early = await earlySettingsOf(request, dialect, load)
  const files = request.files ?? (await foundFiles(request, dialect, early.setting))
  const [first] = files
  if (first === undefined) throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'file: expected a stack file', { option: 'file' })
  const dir = projectDir === undefined ? dirOf(first, cwd) : resolve(cwd, projectDir)
  const dirs = dialect === 'compose' ? [early.dir, dir] : [dir]
  const dotEnvs = early.hasDotEnv ? [...new Set(dirs)].map((each) => resolve(each, '.env')) : []
  return { files, dir, env: early.env, dotEnvs, warnings: early.warnings }
}

/** What is known before any stack file is found. `setting` looks up one of the COMPOSE_ variables. */
export async function earlySettingsOf(request: ProjectRequest, dialect: StackMode, load: Load) {
  const { cwd, env: shell, projectDir, files: [first] = [] } = request
  const listed = dialect === 'compose' && shell.COMPOSE_ENV_FILES ? shell.COMPOSE_ENV_FILES.split(',') : []
  const envFiles = request.envFiles ?? listed
  // Compose reads its env files twice: first for the `COMPOSE_` variables, which every line can then use.
  const exported = dialect === 'compose' ? settingsAmong((await readEnvOptions(envFiles, request, dialect)).vars) : {}
  const { vars, warnings } = await readEnvOptions(envFiles, { ...request, env: { ...exported, ...shell } }, dialect)
  const env = envFiles.length === 0 ? shell : { ...vars, ...shell }
  const hasDotEnv = dialect === 'swarm' || (envFiles.length === 0 && !isDotEnvDisabled(shell))
  const dir = projectDir === undefined && first !== undefined ? dirOf(first, cwd) : resolve(cwd, projectDir ?? '.')
  const setting = async (name: string): Promise<string | undefined> => {
    if (!hasDotEnv || valueIn(env, name) !== undefined) return valueIn(env, name)
    const path = resolve(dir, '.env')
    const contents = new ReferencedFiles(new Map([[path, await load(path)]]))
    try {
      return new Variables(env, { paths: [path], contents }).lookUp(name)
    } catch (error) {
      if (!(error instanceof InterpolationError)) throw error
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', error.message, { option: 'env-file', got: path })
    }
  }
  return { env, warnings, hasDotEnv, dir, setting }
}

function dirOf(file: string, cwd: string): string {
  return file === standardInput || deviceForm.test(resolve(cwd, file)) ? cwd : dirname(resolve(cwd, file))
}

function isDotEnvDisabled({ COMPOSE_DISABLE_ENV_FILE: text }: Environment): boolean {
  if (text === undefined || /^(?:0|f|false)$/i.test(text)) return false
  if (/^(?:1|t|true)$/i.test(text)) return true
  const message = `COMPOSE_DISABLE_ENV_FILE: expected true or false, got ${JSON.stringify(text)}`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'env-file', got: text })
}

async function readEnvOptions(files: readonly string[], { cwd, env, read }: ProjectRequest, dialect: StackMode) {
  let vars: Environment = {}
  let warnings: readonly Note[] = []
  for (const file of files) {
    const found = await readEnvOption(
      file,
      (name, bytesMax) => read(resolve(cwd, name), bytesMax),
      (text) =>
        readLaterEnvText(
          text,
          (name) => valueIn(env, name),
          (name) => valueIn(vars, name),
          dialect,
        ),
    )
    const caveats = [...found.variables.values()].flatMap(({ name, line, caveat }) =>
      caveat ? { line, why: `${name}: ${caveat}` } : [],
    )
    vars = { ...vars, ...valuesOf(found) }
    warnings = [
      ...warnings,
      ...[...warningsOf(found), ...caveats].map((note) => ({ ...note, path: '', file: resolve(cwd, file) })),
    ]
  }
  return { vars, warnings }
}

/** COMPOSE_FILE, or the files with the usual names in the nearest directory that has any. */
async function foundFiles(
  { cwd, env: shell, projectDir = '.', search }: ProjectRequest,
  dialect: StackMode,
  setting: (name: string) => Promise<string | undefined>,
): Promise<readonly string[]> {
  if (search === undefined) return []
  const start = resolve(cwd, projectDir)
  // For Swarm, COMPOSE_FILE in a file of variables counts only if there is nothing else.
  const near = dialect === 'swarm' && !shell.COMPOSE_FILE ? filesIn(start, dialect, search) : undefined
  if (near !== undefined) return near
  const listed = await setting('COMPOSE_FILE')
  if (listed) {
    const separator = await setting('COMPOSE_PATH_SEPARATOR')
    const files = listed.split(separator && listed.includes(separator) ? separator : delimiter)
    return files.map((file) => (file === standardInput ? file : resolve(cwd, file)))
  }
  for (let dir = start; ; dir = dirname(dir)) {
    const files = filesIn(dir, dialect, search)
    if (files !== undefined) return files
    if (dir === dirname(dir)) break
  }
  const names = [...composeStems, ...(search.isCompose ? [] : stackStems)].map((stem) => `${stem}.yaml`).join(', ')
  const hint = search.isCompose ? 'name a Compose file with -f FILE' : 'name a stack file with -c FILE'
  const message = `${start} has no ${names} (or .yml), nor has a directory above it; ${hint}`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'compose-file' })
}

/** The main file of a directory and its override. For Swarm the two have the same stem. */
function filesIn(dir: string, dialect: StackMode, { exists, isCompose }: FileSearch): readonly string[] | undefined {
  const withStem = (stem: string) => [stem, `${stem}.override`].map((name) => [`${name}.yaml`, `${name}.yml`])
  const choices = [
    ...(dialect === 'compose' ? [[composeNames, overrideNames]] : composeStems.map(withStem)),
    ...(isCompose ? [] : stackStems.map(withStem)),
  ]
  return choices
    .map((choice) => choice.map((names) => names.map((name) => resolve(dir, name)).find(exists)))
    .find(([main]) => main !== undefined)
    ?.filter((file) => file !== undefined)
}
