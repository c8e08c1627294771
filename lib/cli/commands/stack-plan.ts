/** `skein stack plan`: what a deploy would do. Changes nothing. */
import { createHash } from 'node:crypto'
import { SkeinError } from '../../base/errors.js'
import { type PreparedDeploy, type PrepareFlags, prepareDeploy } from '../../client/stacks/prepare.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { planExitCode, planLines, planValue } from '../plan-text.js'
import type { Session } from '../session.js'
import { definitionLines } from './stack-confirm.js'
import { type FileFlags, readStackFiles } from './stack-files.js'

export async function planStack(
  session: Session,
  name: string | undefined,
  flags: FileFlags & PrepareFlags & { readonly exitCode?: boolean },
): Promise<ExitCode> {
  const prepared = await prepareDeploy(session, await readStackFiles(session, name, flags), flags)
  const { stack, services } = prepared
  const changed = new Map([...services.create, ...services.update.map(({ spec }) => spec)].map((spec) => [spec.name, spec]))
  // An image that has yet to be built cannot be pinned, so its service cannot be rehearsed.
  const built = stack.builds.map(({ service }) => service)
  // An unchanged service that lacks tasks may be one that cannot be placed.
  const lacking = services.unchanged.filter(({ running, desired }) => running < desired || desired === 0)
  const rehearsed = new Map([...lacking.map(({ name, spec }) => [name, spec] as const), ...changed])
  const specs = stack.services.flatMap((spec) => (built.includes(spec.name) ? [] : (rehearsed.get(spec.name) ?? [])))
  const all = await (await session.cluster()).services.planAll(specs, session.call)
  const plans = all.filter((plan) => changed.has(plan.name) || plan.unplaced !== undefined)
  const unchanged = services.unchanged.map((service) => service.name).filter((each) => !built.includes(each))
  const [version, definitions] = [versionOf(prepared), definitionLines(prepared)]
  const lines = [
    ...definitions,
    ...plans.flatMap(planLines),
    ...built.map((each) => `${each}: its steps depend on the image that the deploy builds`),
    ...unchanged.filter((each) => !plans.some((plan) => plan.name === each)).map((each) => `${each}: no change`),
    ...services.remove.map((service) => `${service.name}: remove, and stop ${service.running} running`),
    `nothing was changed; to deploy only from this state, add --if-version ${version}`,
  ]
  const removed = services.remove.map((service) => service.name)
  const value = { stack: stack.name, version, definitions, services: plans.map(planValue), built, unchanged, removed }
  session.output.value(value, lines, String(version))
  const hasOtherChanges = changed.size + definitions.length + removed.length > 0
  return flags.exitCode ? planExitCode(plans, { hasOtherChanges }) : exitCodes.done
}

/** @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT if a service of the stack was written since the plan was made */
export function refuseChangedStack(prepared: PreparedDeploy, expected: number | undefined): void {
  const version = versionOf(prepared)
  if (expected === undefined || expected === version) return
  const words = `stack ${prepared.stack.name} has changed since the plan of version ${expected}; plan again; nothing was changed`
  throw new SkeinError('ERR_SKEIN_VERSION_CONFLICT', words, { expected, current: { id: prepared.stack.name, version } })
}

/** A stack has no record, so its version is a digest of the versions of its services. */
function versionOf({ services: { update, unchanged, remove } }: PreparedDeploy): number {
  const versions = [...update.map(({ current }) => current), ...unchanged, ...remove].map(({ id, version }) => `${id} ${version}`)
  return createHash('sha256').update(versions.sort().join()).digest().readUInt32BE()
}
