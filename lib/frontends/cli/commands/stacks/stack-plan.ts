/** `skein stack plan`: what a deploy would do. Changes nothing. */
import { isSkeinError } from '../../../../base/errors.js'
import type { Stack } from '../../../../model/stacks/loaded-stack.js'
import type { StackMode } from '../../../../model/stacks/stack-mode.js'
import type { PlanOptions, StackPlan } from '../../../../protocol/contract/stacks.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { planExitCode, planLines, planValue } from '../../print/plan-text.js'
import { settingDifferences } from '../../service-spec/differences.js'
import type { CliSession } from '../../session.js'
import { definitionLines, restartLines } from './stack-confirm.js'
import { type FileFlags, readStackFiles } from './stack-files.js'
import { stackProgressOptions } from './stack-progress.js'

export interface PlanFlags {
  readonly mode?: StackMode | undefined
  readonly prune?: boolean
  readonly service?: readonly string[]
  readonly shareVolumes?: boolean
  readonly revertAccessRules?: boolean
  readonly routed?: boolean
  readonly start?: boolean
  readonly pull?: PlanOptions['pull']
  /** False with `--no-build`. */
  readonly build?: boolean
}

export async function planStack(
  session: CliSession,
  name: string | undefined,
  flags: FileFlags & PlanFlags & { readonly exitCode?: boolean },
): Promise<ExitCode> {
  return printPlan(session, await planOf(session, await readStackFiles(session, name, flags), flags), flags)
}

export async function planOf(session: CliSession, loaded: Stack, flags: PlanFlags): Promise<StackPlan> {
  const { stacks } = await session.cluster()
  return await stacks.plan(
    { loaded },
    {
      ...stackProgressOptions(session),
      prune: flags.prune,
      shareVolumes: flags.shareVolumes,
      revertAccessRules: flags.revertAccessRules,
      routed: flags.routed,
      start: flags.start,
      pull: flags.pull,
      build: flags.build,
      mode: flags.mode,
      services: flags.service,
    },
  )
}

/** Prints the new plan if `change` is refused because the plan that its user has seen is stale. */
export async function showingNewPlan<T>(session: CliSession, change: Promise<T>, plan: () => Promise<StackPlan>): Promise<T> {
  try {
    return await change
  } catch (error) {
    const isStale = isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT') && 'plan' in Object(error.detail.current)
    // Other formats print one value, which is the error. It summarises the plan, also if planning fails now.
    const { format = 'table', quiet } = session.output.options
    if (isStale && format === 'table' && !quiet)
      await plan().then(
        (fresh) => printPlan(session, fresh, {}),
        () => undefined,
      )
    throw error
  }
}

export function printPlan(session: CliSession, plan: StackPlan, flags: { readonly exitCode?: boolean }): ExitCode {
  const { stack, version, rollbackTo, services: plans } = plan
  const built = plan.builds.map(({ service }) => service)
  const unchanged = plan.unchanged.map((service) => service.name).filter((each) => !built.includes(each))
  const builtChanges = built.map((name) => {
    const update = plan.update.find(({ spec }) => spec.name === name)
    return { name, changes: update === undefined ? [] : settingDifferences(update.current.spec, update.spec) }
  })
  const definitions = definitionLines(plan)
  const lines = [
    ...(rollbackTo === undefined ? [] : [`${stack} would return to release ${rollbackTo}`]),
    ...definitions,
    ...plan.files.flatMap(({ path, action, why }) => (action === 'stay' ? `= ${path} is not uploaded: ${why}` : [])),
    ...plans.flatMap(planLines),
    ...builtChanges.flatMap(({ name, changes }) => [
      `${name}: its steps depend on the image that the deploy builds`,
      ...changes.map(({ text }) => `  ${text}`),
    ]),
    ...unchanged.filter((each) => !plans.some((other) => other.name === each)).map((each) => `${each}: no change`),
    ...plan.remove.map((service) => `${service.name}: remove, and stop ${service.running} running`),
    ...restartLines(plan),
    `nothing was changed; to ${rollbackTo === undefined ? 'deploy' : 'roll back'} only from this state, add --if-version ${version}`,
  ]
  const removed = plan.remove.map((service) => service.name)
  const value = {
    stack,
    version,
    rollbackTo,
    definitions,
    services: plans.map(planValue),
    built,
    ...(built.length > 0 && { builtChanges }),
    unchanged,
    removed,
    ...(plan.restarts.length > 0 && { restarts: plan.restarts }),
    ...(plan.mode === 'compose' && { mode: plan.mode }),
    ...(plan.differences.length > 0 && { differences: plan.differences }),
    ...(plan.warnings.length > 0 && { warnings: plan.warnings }),
    ...(plan.files.length > 0 && { files: plan.files }),
  }
  session.output.value(value, lines, String(version))
  return flags.exitCode ? planExitCode(plans, { hasOtherChanges: plan.hasChanges }) : exitCodes.done
}
