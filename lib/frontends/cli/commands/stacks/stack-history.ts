/**
 * `skein stack history`, `skein stack follow` and `skein stack rollback`. They work on releases: numbered records of a whole
 * stack as one deploy left it.
 */

import { stackLabel } from '../../../../model/stacks/stack-label.js'
import type { StackRelease } from '../../../../protocol/contract/releases.js'
import type { DeployResult, StackEvent } from '../../../../protocol/contract/stacks.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { age, type Column, type TextTone } from '../../print/print.js'
import { changeLines } from '../../print/rollback-report.js'
import type { CliSession } from '../../session.js'
import { shortImage } from '../services/task.js'
import { showDeploy } from './stack-deploy.js'
import { printPlan, showingNewPlan } from './stack-plan.js'
import { stackProgressOptions } from './stack-progress.js'

const outcomeTones = {
  succeeded: 'good',
  failed: 'bad',
  interrupted: 'bad',
  superseded: 'waiting',
  'under-way': 'waiting',
} as const satisfies Record<StackRelease['outcome'], TextTone>
const toneSigns = { good: '✔', bad: '✖', waiting: '○' } as const
const actionSigns = { create: '+', update: '~', remove: '-' } as const
const messageColumn: Column<StackRelease> = { head: 'MESSAGE', text: ({ message = '-' }) => message.split('\n', 1)[0] ?? '' }

export async function printStackHistory(session: CliSession, stack: string): Promise<ExitCode> {
  const releases = await (await session.cluster()).stacks.history(stack, session.call)
  const nowMs = session.deps.clock.wallMs()
  const columns: readonly Column<StackRelease>[] = [
    { head: 'RELEASE', text: ({ number }) => String(number) },
    { head: 'DEPLOYED', text: ({ at, isFound }) => (isFound ? 'earlier' : `${age(at, nowMs)} ago`) },
    { head: 'BY', text: ({ by = '-' }) => by },
    {
      head: 'OUTCOME',
      text: ({ outcome }) => `${toneSigns[outcomeTones[outcome]]} ${outcome}`,
      tone: ({ outcome }) => outcomeTones[outcome],
    },
    ...(releases.items.some(({ message }) => message) ? [messageColumn] : []),
    { head: 'CHANGES', text: changesText },
  ]
  if (releases.items.length === 0) session.output.print(`${stack} has no history yet; its next deploy begins one`)
  session.output.list(releases, columns, ({ number }) => String(number))
  return exitCodes.done
}

/** Summarises a release. `isFound` marks one that only records how the stack was before its history began. */
function changesText({ changes, services, rollbackTo, isFound, reason }: StackRelease): string {
  if (isFound) return 'as found by the first recorded deploy'
  const images = new Map(services.map(({ name, image }) => [name, image]))
  const texts = changes.map(({ kind, action, name }) => {
    const image = kind === 'service' ? images.get(name) : undefined
    return `${actionSigns[action]} ${kind === 'service' ? '' : `${kind} `}${name}${image ? ` (${shortImage(image)})` : ''}`
  })
  const head = rollbackTo === undefined ? '' : `rollback to ${rollbackTo}: `
  return `${head}${texts.join(', ') || 'no service changed'}${reason === undefined ? '' : `; ${reason}`}`
}

export async function followStack(
  session: CliSession,
  stack: string,
  { release }: { readonly release?: number },
): Promise<ExitCode> {
  const { stacks } = await session.cluster()
  return await showDeploy(session, (call) => stacks.follow(stack, { ...call, release }))
}

interface RollbackFlags {
  readonly to?: number
  readonly plan?: boolean
  readonly exitCode?: boolean
  readonly ifVersion?: number
  readonly detach?: boolean
  readonly start?: boolean
  readonly revertAccessRules?: boolean
  readonly message?: string
}

export async function rollBackStack(session: CliSession, stack: string, flags: RollbackFlags): Promise<ExitCode> {
  const { to, start, ifVersion, detach, message, revertAccessRules } = flags
  const { stacks, services } = await session.cluster()
  const plan = () => stacks.planRollback(stack, { ...stackProgressOptions(session), to, start, revertAccessRules })
  if (flags.plan) return printPlan(session, await plan(), flags)
  const { items } = await services.list({ labels: { [stackLabel]: stack } }, session.call)
  const report = (result: DeployResult): DeployResult => {
    for (const { service } of session.output.options.quiet ? [] : result.services) {
      const was = items.find(({ id }) => id === service.id) ?? service
      for (const text of changeLines(was.spec, service.spec)) session.output.print(`${service.name}: ${text}`)
    }
    return result
  }
  return await showDeploy(session, async (call) => {
    const onProgress = (event: StackEvent): void => {
      if (event.type === 'failed') report(event.result)
      call.onProgress?.(event)
    }
    const condition = ifVersion === undefined ? {} : { ifVersion }
    return report(
      await showingNewPlan(
        session,
        stacks.rollback(stack, { ...call, ...condition, onProgress, to, start, message, revertAccessRules, wait: !detach }),
        plan,
      ),
    )
  })
}
