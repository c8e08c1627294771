/** `skein service update`: changes what its flags name, or with `--name` replaces the whole spec. */

import { isDeepStrictEqual } from 'node:util'
import { Command, type ParseOptionsResult } from 'commander'
import { SkeinError } from '../../../../base/errors.js'
import { ignoredReplicasText, manualScaleError } from '../../../../model/spec/autoscale.js'
import { isScaledOrRelabelled, type ServiceSpec } from '../../../../model/spec/service.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { planExitCode, planLines, planValue } from '../../print/plan-text.js'
import { changeSpec, missingNames } from '../../service-spec/change.js'
import { type SettingDifference, settingDifferences } from '../../service-spec/differences.js'
import { changesFrom, rejectMixedForms } from '../../service-spec/options.js'
import type { CliSession } from '../../session.js'
import { readEnvFiles, type SpecFlags, specFrom, withFilesSent, withImagePinned } from './service-create.js'
import { waitFor } from './service-wait.js'

/**
 * Parses `update SERVICE --flag … -- COMMAND…` and `update --name SERVICE --flag … COMMAND…`. In the first form, flags may come
 * before or after the service. In the second, they end where the new command begins.
 */
export class UpdateCommand extends Command {
  override parseOptions(input: string[]): ParseOptionsResult {
    this.passThroughOptions(true)
    const first = super.parseOptions(input)
    const isLiteral = input[input.length - first.operands.length - 1] === '--'
    if (this.opts().name !== undefined || first.operands.length === 0 || first.unknown.length > 0) return first
    if (isLiteral)
      this.#reject('expected --name, the service to change, or its name before the flags: skein service update SERVICE …')
    const [service = '', ...rest] = first.operands
    const end = rest.indexOf('--')
    this.passThroughOptions(false)
    const { operands, unknown } = super.parseOptions(end < 0 ? rest : rest.slice(0, end))
    const [extra] = operands
    if (extra !== undefined && unknown.length === 0)
      this.#reject(`got "${extra}" after the service; a new command goes after --: skein service update ${service} -- COMMAND…`)
    if (this.opts().name !== undefined)
      this.#reject(`--name goes before a whole new command: skein service update --name ${service} … -- COMMAND…`)
    return { operands: [service, ...(end < 0 ? [] : rest.slice(end + 1))], unknown }
  }

  #reject(message: string): never {
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `update: ${message}`, { option: 'name' })
  }
}

export interface UpdateFlags extends SpecFlags {
  readonly args?: readonly string[]
  readonly force?: boolean
  readonly plan?: boolean
  readonly exitCode?: boolean
  readonly ifVersion?: number
}

/** @param args The service and, where there is one, its new command; with `--name` the new command alone. */
export async function updateService(session: CliSession, args: readonly string[], options: UpdateFlags): Promise<ExitCode> {
  const { name } = options
  if (options.exitCode && !options.plan) throw invalid('--exit-code requires a plan; add --plan')
  if (name !== undefined) return replaceSpec(session, args, { ...options, name })
  const [ref, ...command] = args
  if (ref === undefined) throw invalid('expected the service to change: skein service update SERVICE --flag …')
  return changeSettings(session, ref, command, options)
}

async function changeSettings(
  session: CliSession,
  ref: string,
  command: readonly string[],
  options: UpdateFlags,
): Promise<ExitCode> {
  rejectMixedForms('update', options)
  if (command.length > 0 && options.args !== undefined)
    throw invalid('--args and a command after -- both set the command; give one of them')
  const { deps } = session
  const fileEnv = await readEnvFiles(session, options.envFile)
  const input = command.length === 0 ? options : { ...options, args: command }
  const changes = changesFrom('update', input, { ...deps, fileEnv })
  return write(session, ref, options, {
    change: (spec) => {
      // `--replicas` alone is manual scaling, which is rejected for an autoscaled service.
      if (changes.length === 1 && options.replicas !== undefined && spec.autoscale !== undefined)
        throw manualScaleError(spec.name, spec.autoscale)
      return changeSpec(spec, changes)
    },
    isScale:
      changes.length > 0 && changes.every(({ setting }) => ['labels', 'mode', 'autoscale'].includes(setting.path[0] ?? '')),
    remarks: (before) => [
      ...missingNames(before, changes).map((name) => `${name}: there is nothing to remove`),
      ...(options.replicas !== undefined && changeSpec(before, changes).autoscale
        ? [`warning: ${ignoredReplicasText(before.name)}`]
        : []),
    ],
  })
}

/** Replaces the spec with what `create` would build. Replicas, autoscaling and labels stay, because `scale` and stacks manage them. */
async function replaceSpec(
  session: CliSession,
  command: readonly string[],
  options: UpdateFlags & { readonly name: string },
): Promise<ExitCode> {
  const { name: ref } = options
  rejectMixedForms('create', options)
  if (command.length === 0 && options.image === undefined)
    throw invalid(`expected a command after --name ${ref}; to change single settings: skein service update ${ref} --flag …`)
  const input = await specFrom(session, command, options)
  return write(session, ref, options, {
    change: ({ name, labels, mode, autoscale }) => ({
      ...(mode !== undefined && { mode }),
      ...(autoscale !== undefined && options.replicas === undefined && { autoscale }),
      ...input,
      name, // `--name` may have been an id
      labels: { ...labels, ...input.labels },
    }),
    remarks: ({ name }, found) =>
      hasDropped(found)
        ? [
            `--name replaces the whole spec: what is not repeated is dropped; to change single settings: skein service update ${name} --flag …`,
          ]
        : [],
  })
}

/**
 * Whether the user may have forgotten a flag: a setting was removed and none of its kind was added. A removed variable always
 * counts.
 */
function hasDropped(found: readonly SettingDifference[]): boolean {
  const replaced = new Set(found.filter(({ type }) => type === 'added').map(({ flag }) => flag))
  return found.some(({ type, flag }) => type === 'removed' && (flag === 'env' || !replaced.has(flag)))
}

interface Edit {
  readonly change: (spec: ServiceSpec) => ServiceSpec
  /** The flags change only labels, the replica count or autoscaling. */
  readonly isScale?: boolean
  /** Notes for the user, printed after the differences. */
  readonly remarks: (before: ServiceSpec, found: readonly SettingDifference[]) => readonly string[]
}

/** Writes the spec that `change` returns, prints the differences and waits. */
async function write(
  session: CliSession,
  ref: string,
  options: UpdateFlags,
  { change, remarks, isScale }: Edit,
): Promise<ExitCode> {
  const { output } = session
  const { services } = await session.cluster()
  if (options.plan) return printPlan(session, ref, options, change)
  if (isScale && !options.force && options.ifVersion === undefined) {
    const current = await services.get(ref, session.call)
    // Writing an unchanged spec is a new deploy, which would resume the rollout.
    if (current.rollout?.phase === 'paused' && isDeepStrictEqual(change(current.spec), current.spec))
      return waitFor(session, [current], options, 'scale')
  }
  // The update would upload the folder too, but without showing progress.
  if (options.files) await withFilesSent(session, change((await services.get(ref, session.call)).spec))
  if (!isScale) await warnOfInterruption(session, ref, change)
  let before: ServiceSpec | undefined
  const pin =
    options.image === undefined ? undefined : await withImagePinned(session, change((await services.get(ref, session.call)).spec))
  const { image, localImage } = pin?.task ?? {}
  // A write conflict calls this function again. The result of the last call is stored.
  const remember = (spec: ServiceSpec): ServiceSpec => {
    before = spec
    const changed = change(spec)
    return image === undefined ? changed : { ...changed, task: { ...changed.task, image, ...(localImage && { localImage }) } }
  }
  const service =
    options.ifVersion === undefined
      ? await services.update(ref, remember, session.call)
      : await services.replace(ref, remember((await services.get(ref, session.call)).spec), options.ifVersion, session.call)
  if (before !== undefined && !output.options.quiet) {
    const found = settingDifferences(before, service.spec)
    const texts = found.length === 0 ? [`${service.name}: no setting changes`] : found.map(({ text }) => text)
    for (const text of [...texts, ...remarks(before, found)]) output.print(text)
  }
  // A changed task template already replaces all tasks.
  if (options.force === true && isDeepStrictEqual(before?.task, service.spec.task))
    return waitFor(session, [await services.restart(service.id, session.call)], options, 'restart')
  return waitFor(session, [service], options, before && isScaledOrRelabelled(before, service.spec) ? 'scale' : 'deploy')
}

async function warnOfInterruption(session: CliSession, ref: string, change: Edit['change']): Promise<void> {
  const { services } = await session.cluster()
  const current = await services.get(ref, session.call)
  // Imported lazily because it loads the validation library.
  const { admitInterruptions } = await import('../../../../model/tasks/interruptions.js')
  const texts = await admitInterruptions([{ current, spec: change(current.spec) }], (specs) =>
    services.planAll(specs, session.call),
  )
  for (const text of texts) session.output.warn(text)
}

async function printPlan(
  session: CliSession,
  ref: string,
  { force, exitCode }: UpdateFlags,
  change: Edit['change'],
): Promise<ExitCode> {
  if (force) throw invalid('--plan shows the effect of changed settings; leave out --force, which replaces all tasks')
  const { services } = await session.cluster()
  // The flags were applied to this version, even if the service is written before the plan is made.
  const { spec, version } = await services.get(ref, session.call)
  const plan = { ...(await services.plan(change(spec), session.call)), version }
  const last = `nothing was changed; to update only from this state, replace --plan with --if-version ${version}`
  session.output.value(planValue(plan), [...planLines(plan), last], String(version))
  return exitCode ? planExitCode([plan]) : exitCodes.done
}

function invalid(message: string): SkeinError<'ERR_SKEIN_INVALID_OPTION'> {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `update: ${message}`, { option: 'name' })
}
