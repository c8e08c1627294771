/**
 * `skein service create` and `skein run`, with the helpers that `update` shares: building a validated spec from flags, and
 * reading env files.
 */

import { basename, resolve } from 'node:path'
import type { OptionValues } from 'commander'
import { SkeinError } from '../../../../base/errors.js'
import { makeId } from '../../../../base/ids.js'
import { loadEnvFile } from '../../../../features/stacks/compose/load-env-file.js'
import type { ReadFile } from '../../../../features/stacks/compose/source/referenced-files.js'
import { defaultImageDriver, driverOf } from '../../../../model/nodes/driver-abilities.js'
import { lacksDocker, noDockerAdvice, processTutorial } from '../../../../model/nodes/no-docker.js'
import { ignoredReplicasText } from '../../../../model/spec/autoscale.js'
import type { ServiceSpec } from '../../../../model/spec/service.js'
import type { ExitCode } from '../../exit-codes.js'
import { packageFile } from '../../package-files.js'
import { printNotice } from '../../print/progress.js'
import { transferView } from '../../print/transfer-view.js'
import { fileReader } from '../../read-file.js'
import { changeSpec } from '../../service-spec/change.js'
import { changesFrom, serviceModes } from '../../service-spec/options.js'
import type { CliSession } from '../../session.js'
import { type WaitFlags, waitFor } from './service-wait.js'

export interface SpecFlags extends OptionValues, WaitFlags {
  readonly name?: string
  readonly image?: string
  readonly mode?: keyof typeof serviceModes
  readonly envFile?: readonly string[]
}

export async function createService(session: CliSession, command: readonly string[], options: SpecFlags): Promise<ExitCode> {
  if (command.length === 0 && options.image === undefined) {
    const message = "missing required argument 'command'; write it after --, or give --image IMAGE"
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'command' })
  }
  const spec = await specFrom(session, command, options)
  const { services } = await session.cluster()
  await warnOfNoDocker(session, spec)
  return waitFor(
    session,
    [await services.create(await withImagePinned(session, await withFilesSent(session, spec)), session.call)],
    options,
  )
}

async function warnOfNoDocker(session: CliSession, { name, task }: ServiceSpec): Promise<void> {
  const driver = driverOf(task)
  if (driver !== defaultImageDriver) return
  const { nodes } = await session.cluster()
  // The access key may lack permission to list nodes. Any other error is reported by the write that follows.
  const listed = await nodes.list(session.call).catch(() => undefined)
  if (listed === undefined || !lacksDocker(driver, listed.items)) return
  const text = `no node has Docker, so ${name} waits until one does`
  printNotice(session, { type: 'warning', about: 'placement', text, details: [noDockerAdvice(packageFile(processTutorial))] })
}

/** Uploads the folders that the spec names, and shows the progress. */
export async function withFilesSent(session: CliSession, spec: ServiceSpec): Promise<ServiceSpec> {
  const show = transferView(session)
  const { services } = await session.cluster()
  return await services.sendFiles(spec, {
    signal: session.signal,
    onProgress: (sent) => show(sent.what, sent.doneBytes, sent.sizeBytes),
  })
}

/** Pins the spec's image by resolving its tag, and prints a warning if the registry lookup fails. */
export async function withImagePinned(session: CliSession, spec: ServiceSpec): Promise<ServiceSpec> {
  const onWarning = (text: string): void => printNotice(session, { type: 'warning', about: 'image', text })
  return await (await session.cluster()).images.pin(spec, { ...session.call, onWarning })
}

/** `skein run IMAGE`. */
export function runImage(session: CliSession, image: string, command: readonly string[], options: SpecFlags): Promise<ExitCode> {
  return createService(session, command, { ...options, image })
}

/**
 * Builds a spec from the command and the flags. The default name is the image or the command, plus a random suffix.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_INVALID_SPEC
 */
export async function specFrom(session: CliSession, command: readonly string[], options: SpecFlags): Promise<ServiceSpec> {
  const { deps } = session
  const fileEnv = await readEnvFiles(session, options.envFile)
  const name =
    options.name ?? `${nameOf(options.image?.replace(/[:@][^/]*$/, '') ?? command[0])}-${makeId(deps.random).slice(0, 5)}`
  const isJob = (options.schedule ?? options.maxConcurrent ?? options.jobDeadline) !== undefined
  const mode = serviceModes[options.mode ?? (isJob ? 'replicated-job' : 'replicated')]
  const bare = { name, task: command.length === 0 ? {} : { command }, ...(mode && { mode }) }
  const spec = await validateSpec(changeSpec(bare, changesFrom('create', options, { ...deps, fileEnv })))
  if (spec.autoscale !== undefined && options.replicas !== undefined) session.output.warn(ignoredReplicasText(name))
  return spec
}

/** Validates locally, so that mistakes are reported even without a cluster. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
async function validateSpec(spec: ServiceSpec): Promise<ServiceSpec> {
  // Imported lazily because it loads the validation library.
  const { resolveServiceSpec } = await import('../../../../model/spec/resolve-service.js')
  resolveServiceSpec(spec)
  return spec
}

function nameOf(file = ''): string {
  const name = basename(file)
    .replace(/[^A-Za-z0-9]+/g, '-')
    .replace(/^-+|-+$/g, '')
  return name.slice(0, 50) || 'service'
}

/** The variables of all files together; a later file wins. @throws {SkeinError} naming file and line */
export async function readEnvFiles(
  session: CliSession,
  files: readonly string[] = [],
): Promise<Readonly<Record<string, string>>> {
  const { env, cwd } = session.deps
  const read: ReadFile = (file, bytesMax) => fileReader(session)(resolve(cwd, file), bytesMax)
  let all: Readonly<Record<string, string>> = {}
  for (const file of files) {
    const { vars, warnings } = await loadEnvFile(file, { env: { ...all, ...env }, read })
    for (const { line, why } of warnings) session.output.print(`${file}:${line}  ${why}`)
    all = { ...all, ...vars }
  }
  return all
}
