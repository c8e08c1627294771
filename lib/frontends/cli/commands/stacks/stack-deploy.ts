/**
 * `skein stack deploy` and `skein deploy`: read the Compose files, deploy them and print the result. A stack's mode decides
 * whether it gets Docker Compose's or Swarm's defaults. A release is the numbered record of one deploy.
 */
import { isSkeinError } from '../../../../base/errors.js'
import type { Stack } from '../../../../model/stacks/loaded-stack.js'
import type { DeployResult, StackDiff, StackEvent } from '../../../../protocol/contract/stacks.js'
import type { LongCall } from '../../../../protocol/contract/waiting.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { reachedText } from '../../print/progress.js'
import { addressLines, failureWith, outcomeValues } from '../../print/service-outcomes.js'
import type { CliSession } from '../../session.js'
import { confirm, promptForMode } from './stack-confirm.js'
import { type FileFlags, readInMode, readStackFiles } from './stack-files.js'
import { type PlanFlags, planOf, showingNewPlan } from './stack-plan.js'
import { doneLines, stackProgressOptions } from './stack-progress.js'

export interface DeployFlags extends FileFlags, PlanFlags {
  readonly detach?: boolean
  /** Shows the changes first, and asks unless `yes` is set. */
  readonly isConfirming?: boolean
  readonly yes?: boolean
  /** The version that `stack plan` has printed. */
  readonly ifVersion?: number
  readonly message?: string
}

export async function deploy(session: CliSession, name: string | undefined, flags: DeployFlags): Promise<ExitCode> {
  return await deployStack(session, await readStackFiles(session, name, flags), flags)
}

export async function deployStack(session: CliSession, loaded: Stack, flags: DeployFlags): Promise<ExitCode> {
  const { prune, build, ifVersion, detach, isConfirming } = flags
  const { stacks } = await session.cluster()
  let { mode } = flags
  const ask = async (diff: StackDiff): Promise<boolean> => {
    // If Swarm mode would run the file differently from Docker Compose, let a user at a terminal choose the mode.
    const differsFromCompose = diff.differences.some(({ from }) => from !== 'swarm')
    if (diff.mode === 'swarm' && differsFromCompose && !flags.yes && session.deps.isTyped) mode = await promptForMode(session)
    // If the user chose another mode, decline this plan. The catch block below plans again.
    return diff.mode === (mode ?? diff.mode) && (await confirm(session, diff, flags))
  }
  return await showDeploy(session, async (call) => {
    const options = {
      ...call,
      prune,
      services: flags.service,
      shareVolumes: flags.shareVolumes,
      revertAccessRules: flags.revertAccessRules,
      routed: flags.routed,
      start: flags.start,
      pull: flags.pull,
      build,
      ...(ifVersion !== undefined && { ifVersion }),
      wait: !detach,
      confirm: isConfirming ? ask : undefined,
      acceptsAny: flags.yes,
      message: flags.message,
    }
    const deployFiles = (files: Stack) =>
      showingNewPlan(session, stacks.deploy({ loaded: files }, { ...options, mode }), () =>
        planOf(session, files, { ...flags, mode }),
      )
    try {
      return await deployFiles(loaded)
    } catch (error) {
      // If the user chose Compose mode at the prompt, `ask` declined the Swarm-mode plan. Deploy again in the chosen mode.
      if (mode === flags.mode || mode === 'swarm' || !isDeclined(error)) throw error
      return await deployFiles(await readInMode(session, loaded, mode))
    }
  })
}

function isDeclined(error: unknown): boolean {
  return isSkeinError(error, 'ERR_SKEIN_ABORTED') && error.detail.what === 'confirm'
}

/** Runs a deploy or a rollback with its progress, and prints the result. */
export async function showDeploy(
  session: CliSession,
  run: (call: LongCall<StackEvent>) => Promise<DeployResult>,
): Promise<ExitCode> {
  let partial: DeployResult | undefined
  const call = stackProgressOptions(session, (result) => {
    partial = result
  })
  try {
    printResult(session, await run(call))
    return exitCodes.done
  } catch (error) {
    if (partial?.release !== undefined)
      session.output.print(`this is release ${partial.release}; see skein stack history ${partial.stack}`)
    if (partial !== undefined) throw failureWith(session, error, partial.services, resultFields(partial))
    if (!isDeclined(error)) throw error
    session.output.print('nothing was changed')
    return exitCodes.failed
  }
}

function printResult({ output }: CliSession, result: DeployResult): void {
  const { stack, converged, services, ended } = result
  const lines = [
    ...doneLines(result),
    ...[...services.flatMap(({ waited }) => waited ?? []), ...ended].map(reachedText),
    ...services.flatMap(({ service, addresses }) => addressLines(service, addresses)),
    ...releaseLines(result),
  ]
  output.value({ ...resultFields(result), converged, services: outcomeValues(services) }, lines, stack)
}

function releaseLines({ stack, release, converged }: DeployResult): readonly string[] {
  if (release === undefined) return []
  return [
    converged
      ? `✔ release ${release} of ${stack} succeeded`
      : `○ release ${release} of ${stack} continues; see skein stack follow ${stack}`,
  ]
}

function resultFields({ converged: _converged, services: _services, ended: _ended, ...fields }: DeployResult): object {
  return fields
}
