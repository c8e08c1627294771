/**
 * Reads and writes the CLI's `contexts.json`. As in Docker, a context is a cluster's credential and addresses, saved under a
 * name. The file contains credentials, so only its owner may read it.
 */
import { readFileSync } from 'node:fs'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { dirname, isAbsolute, join } from 'node:path'
import * as v from 'valibot'
import type { Clock } from '../../base/clock.js'
import { messageOf, SkeinError } from '../../base/errors.js'
import { homeIn } from '../../base/paths.js'
import { pause } from '../../base/pause.js'
import { writeFileAtomic } from '../../base/storage/atomic-file.js'
import { retryWhileBusy } from '../../base/storage/busy-files.js'
import { decodeText, intactText } from '../../base/text/decode-text.js'
import { namespaceForm } from '../../model/tenants/namespace.js'
import type { CliDeps } from './deps.js'

export interface SavedContext {
  readonly name: string
  /** An access key or a join string. */
  readonly connect: string
  readonly namespace?: string | undefined
  /** The servers through which commands connect, their node ids, and the absolute path of ssh's config if it is not the default. */
  readonly ssh?:
    | {
        readonly targets: readonly string[]
        readonly nodes?: Readonly<Record<string, string>> | undefined
        readonly config?: string | undefined
      }
    | undefined
}

export interface SavedContexts {
  /** The name that `context use` chose. */
  readonly current?: string | undefined
  readonly contexts: readonly SavedContext[]
}

type EnvDeps = Pick<CliDeps, 'env'>

/** A change takes milliseconds, so a lock that lasts this long was left by a command that has died. */
const lockAbandonedMs = 10_000
const lockPollMs = 20

const nameForm = /^[A-Za-z0-9][\w.@-]{0,62}$/
const fileSchema = v.looseObject({
  current: v.optional(v.string()),
  contexts: v.array(
    v.looseObject({
      name: v.string(),
      connect: v.string(),
      namespace: v.optional(v.pipe(v.string(), v.regex(namespaceForm))),
      ssh: v.optional(
        v.looseObject({
          targets: v.array(v.string()),
          nodes: v.optional(v.record(v.string(), v.string())),
          config: v.optional(v.string()),
        }),
      ),
    }),
  ),
})

/** Undefined for a user without a home directory. */
export function contextsFile({ env }: EnvDeps): string | undefined {
  const [config = '', home = ''] = [env.XDG_CONFIG_HOME, homeIn(env)]
  if (isAbsolute(config)) return join(config, 'skein', 'contexts.json')
  return isAbsolute(home) ? join(home, '.config', 'skein', 'contexts.json') : undefined
}

/** @throws {SkeinError} ERR_SKEIN_CORRUPT; the message never quotes the file */
export function readContexts(deps: EnvDeps): SavedContexts {
  const file = contextsFile(deps)
  if (file === undefined) return { contexts: [] }
  let reason: string
  try {
    const text = intactText(decodeText(readFileSync(file)))
    if (typeof text === 'string') return v.parse(fileSchema, JSON.parse(text))
    reason = `it ${text.why}`
  } catch (error) {
    const { code, syscall } = error as NodeJS.ErrnoException
    // After `sudo -u`, HOME may still be the home of another user, whose contexts are not ours.
    if (code === 'ENOENT' || code === 'ENOTDIR' || code === 'EACCES') return { contexts: [] }
    reason = syscall === undefined ? 'it is not a list of contexts' : messageOf(error)
  }
  throw new SkeinError('ERR_SKEIN_CORRUPT', `${file}: ${reason}; fix or delete it, or use --connect or --dir`, { file })
}

/** Reads and writes under a lock, so that two commands at once lose no change. Returns and throws as `writeContexts` does. */
export async function changeContexts(
  deps: Pick<CliDeps, 'env' | 'clock'>,
  change: (all: SavedContexts) => SavedContexts,
): Promise<string> {
  const lock = `${requiredFile(deps)}.lock`
  await takeLock(lock, deps.clock)
  try {
    return await writeContexts(deps, change(readContexts(deps)))
  } finally {
    await rm(lock, { force: true })
  }
}

async function takeLock(lock: string, clock: Clock): Promise<void> {
  for (const endMs = clock.now() + lockAbandonedMs; clock.now() < endMs; await pause(clock, lockPollMs)) {
    try {
      await mkdir(dirname(lock), { recursive: true, mode: 0o700 })
      return await retryWhileBusy(() => writeFile(lock, '', { flag: 'wx' }))
    } catch (cause) {
      const { code, syscall } = cause as NodeJS.ErrnoException
      if (code !== 'EEXIST' || syscall !== 'open') throw unwritable(lock, cause)
    }
  }
}

/** @returns The file. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_STORAGE */
async function writeContexts(deps: EnvDeps, contexts: SavedContexts): Promise<string> {
  const file = requiredFile(deps)
  try {
    await writeFileAtomic(file, `${JSON.stringify(contexts, undefined, 2)}\n`)
  } catch (cause) {
    throw unwritable(file, cause)
  }
  return file
}

function requiredFile(deps: EnvDeps): string {
  const file = contextsFile(deps)
  if (file === undefined) throw invalid('there is no place for the file; set HOME or XDG_CONFIG_HOME')
  return file
}

function unwritable(file: string, cause: unknown): SkeinError {
  return new SkeinError('ERR_SKEIN_STORAGE', `${file} cannot be written: ${messageOf(cause)}`, { file }, { cause })
}

/** The error does not repeat the text, which may be a key in the wrong place. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkContextName(name: string): string {
  if (nameForm.test(name)) return name
  throw invalid('expected a name of 1 to 63 letters, digits, -, _, . and @')
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function findContext({ contexts }: SavedContexts, name: string): SavedContext {
  const found = contexts.find((each) => each.name === checkContextName(name))
  if (found !== undefined) return found
  throw invalid(`there is none named ${checkContextName(name)}; skein context ls lists them, and skein context add adds one`)
}

/**
 * Returns the context that a command uses. Flags take precedence over environment variables, and those over `context use`.
 * `isImplied` means that it came from `context use`.
 */
export function chosenContext(
  deps: EnvDeps,
  flags: { readonly connect?: string; readonly dir?: string; readonly context?: string },
): (SavedContext & { readonly isImplied: boolean }) | undefined {
  if (flags.connect !== undefined || flags.dir !== undefined) return undefined
  const { SKEIN_CONNECT, SKEIN_DIR, SKEIN_CONTEXT } = deps.env
  if (flags.context === undefined && (SKEIN_CONNECT || SKEIN_DIR)) return undefined
  const [all, named] = [readContexts(deps), flags.context ?? SKEIN_CONTEXT]
  const name = named ?? all.current
  // A CI job whose secret is missing must not fall back to a credential saved on the machine.
  if (name !== undefined && flags.context === undefined && SKEIN_CONNECT === '')
    throw invalid(`SKEIN_CONNECT is set and empty; give it a key, or unset it to use the context ${checkContextName(name)}`)
  return name === undefined ? undefined : { ...findContext(all, name), isImplied: named === undefined }
}

function invalid(message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `context: ${message}`, { option: 'context' })
}
