/** Checks the options of a plan, a deploy and a rollback. */

import { rejectNonBooleans, type Workflow } from '../../../control/client/workflow.js'
import { rejectUndefinedCondition } from '../../../model/option-mistakes.js'
import { messageLengthMax } from '../../../model/stacks/release.js'
import { invalidOption } from '../../../protocol/contract/call-options.js'
import type { DeployOptions, PlanOptions } from '../../../protocol/contract/stacks.js'
import { checkServices } from './selection.js'

export const planOptions = [
  'mode',
  'prune',
  'build',
  'pull',
  'shareVolumes',
  'revertAccessRules',
  'services',
  'dependencies',
  'recreate',
  'start',
  'routed',
  'anonymousVolumes',
] as const

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkPlanOptions({ name }: Workflow, o: PlanOptions | undefined) {
  const { prune = false, build = true, shareVolumes = false, recreate = false, start = false } = o ?? {}
  const { revertAccessRules = false, mode, pull, services, dependencies, anonymousVolumes, routed } = o ?? {}
  rejectNonBooleans(name, {
    prune,
    shareVolumes,
    revertAccessRules,
    recreate,
    start,
    routed,
    dependencies,
    ...(build !== 'missing' && { build }),
  })
  rejectInvalidChoice(name, 'pull', pull, ['always', 'missing'])
  rejectInvalidChoice(name, 'anonymousVolumes', anonymousVolumes, ['keep', 'renew'])
  checkServices(name, services)
  return {
    prune,
    build,
    shareVolumes,
    revertAccessRules,
    recreate,
    start,
    mode,
    pull,
    services,
    dependencies,
    anonymousVolumes,
    routed,
  }
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkDeployOptions(flow: Workflow, o: DeployOptions | undefined) {
  const { wait = true, ifVersion, confirm, acceptsAny = false, allowEmpty = false, message } = o ?? {}
  const planned = checkPlanOptions(flow, o)
  rejectNonBooleans(flow.name, { wait, acceptsAny, allowEmpty })
  rejectUndefinedCondition(flow.name, o, 'ifVersion', 'pass the version of a plan')
  if (ifVersion !== undefined && !Number.isInteger(ifVersion))
    throw invalidOption('ifVersion', `${flow.name}: ifVersion: expected the version of a plan`, ifVersion)
  if (confirm !== undefined && typeof confirm !== 'function')
    throw invalidOption('confirm', `${flow.name}: confirm: expected a function`, undefined)
  if (message !== undefined && (typeof message !== 'string' || message.length > messageLengthMax))
    throw invalidOption('message', `${flow.name}: message: expected a text of at most ${messageLengthMax} characters`, undefined)
  return { ...planned, wait, ifVersion, confirm, acceptsAny, allowEmpty, message: message?.trim() || undefined }
}

function rejectInvalidChoice(call: string, option: string, value: string | undefined, choices: readonly string[]): void {
  if (value !== undefined && !choices.includes(value))
    throw invalidOption(option, `${call}: ${option}: expected ${choices.join(' or ')}`, value)
}
