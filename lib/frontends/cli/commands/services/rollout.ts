/**
 * `skein rollout …` and `skein service rollback`. A rollout is a rolling update, which replaces a service's replicas ("slots")
 * with a new version. It may begin with a canary: a few tasks that try the version until it is promoted or aborted.
 */

import type { Command } from 'commander'
import { commandText } from '../../../../base/text/command-text.js'
import { canaryDefaults } from '../../../../model/tasks/canary.js'
import { trafficText } from '../../../../model/tasks/canary-traffic.js'
import { abandonedVersionOf } from '../../../../model/tasks/rollout.js'
import type { ServiceVersion } from '../../../../protocol/contract/rollouts.js'
import type { Canary, Service } from '../../../../protocol/contract/service-state.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { addExamples } from '../../help/examples.js'
import { age, type Column, printable } from '../../print/print.js'
import { reportRollback } from '../../print/rollback-report.js'
import type { CliSession } from '../../session.js'
import { showWait, type WaitFlags, waitFor } from './service-wait.js'

export function addRolloutCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein rollout status web --wait',
    'skein rollout promote web',
    'skein rollout abort web',
    'skein rollout history web',
    'skein rollout pause web',
    'skein rollout resume web',
  ])
  const rollout = program.command('rollout').description('manage rolling updates and canary deployments')
  const add = (usage: string, description: string): Command => addSharedOptions(rollout.command(usage).description(description))
  add('status <service>', 'show the phase, progress, deadline and reason of a rollout')
    .option('--wait', 'wait for the rollout to finish, with the same exit codes as skein service update')
    .action(withSession(status))
  add('history <service>', 'list the service versions that you can roll back to').action(withSession(history))
  add('pause <service>', 'pause a rollout').action(withSession(pause))
  add('resume <service>', 'resume a paused rollout and wait for it to finish')
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
    .action(withSession(resume))
  add('promote <service>', 'promote a canary to all replicas and wait for the rollout to finish')
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
    .action(withSession(promote))
  add('abort <service>', 'abort an update or canary, and wait for the rollback to the last good version')
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
    .action(withSession(abort))
}

export async function rollBack(
  session: CliSession,
  ref: string,
  options: WaitFlags & { readonly to?: number; readonly revertAccessRules?: boolean },
): Promise<ExitCode> {
  const { services } = await session.cluster()
  const service = await services.rollback(ref, {
    ...session.call,
    ...(options.to !== undefined && { to: options.to }),
    ...(options.revertAccessRules && { revertAccessRules: true }),
  })
  reportRollback(session, service)
  return waitFor(session, [service], options)
}

async function status(session: CliSession, ref: string, { wait }: { readonly wait?: boolean }): Promise<ExitCode> {
  const service = await (await session.cluster()).services.get(ref, session.call)
  if (!wait) return printStatus(session, service)
  // `nothing` says that this command has changed nothing, so the wait follows whichever rollout is under way.
  await showWait(session, [service], 'nothing')
  return status(session, service.id, {})
}

async function pause(session: CliSession, ref: string): Promise<ExitCode> {
  return printStatus(session, await (await session.cluster()).services.pauseRollout(ref, session.call))
}

async function resume(session: CliSession, ref: string, options: WaitFlags): Promise<ExitCode> {
  return waitFor(session, [await (await session.cluster()).services.resumeRollout(ref, session.call)], options)
}

async function promote(session: CliSession, ref: string, options: WaitFlags): Promise<ExitCode> {
  return waitFor(session, [await (await session.cluster()).services.promoteRollout(ref, session.call)], options)
}

async function abort(session: CliSession, ref: string, options: WaitFlags): Promise<ExitCode> {
  const service = await (await session.cluster()).services.abortRollout(ref, session.call)
  reportRollback(session, service)
  return waitFor(session, [service], options)
}

function printStatus({ output, deps }: CliSession, service: Service): ExitCode {
  const { id, name, specVersion, running, ready, desired, rollout, stale } = service
  const value = {
    service: id,
    name,
    specVersion,
    running,
    ...(ready !== undefined && { ready }),
    desired,
    phase: 'none',
    ...rollout,
    ...(stale && { stale }),
  }
  output.value(value, statusLines(service, deps.clock.wallMs()).map(printable), value.phase)
  return exitCodes.done
}

function statusLines(service: Service, nowMs: number): readonly string[] {
  const { running, ready = running, why } = service
  return [...rolloutLines(service, nowMs), ...(ready < running ? [`ready     ${ready}/${running}; ${why}`] : [])]
}

function canaryText({ spec }: Service, { state, promoteAt }: Canary, nowMs: number): string {
  if (state === 'promoted') return state
  const { replicas, percent } = { ...canaryDefaults, ...spec.update?.canary }
  const share = percent === undefined ? '' : `, ${percent}% of the requests`
  const end = promoteAt === undefined ? '' : `, promoted in ${age(new Date(nowMs), promoteAt.getTime())}`
  return `${state}: ${replicas} ${replicas === 1 ? 'replica' : 'replicas'}${share}${end}`
}

function rolloutLines(service: Service, nowMs: number): readonly string[] {
  const { name, specVersion, running, desired, rollout } = service
  if (rollout === undefined) return [`${name}: no rollout so far; version ${specVersion}, ${running}/${desired} running`]
  const { phase, done, failed, total, startedAt, deadline, reason, failedTask, rollback, canary } = rollout
  return [
    `${name}: ${phase.replace('-', ' ')}`,
    `version   ${specVersion}${rollback ? `, which restores ${rollback.to} in place of ${abandonedVersionOf(rollout)}` : ''}`,
    `slots     ${done}/${total} done, ${failed} failed`,
    ...(canary ? [`canary    ${canaryText(service, canary, nowMs)}`] : []),
    ...(canary?.counts ? [`requests  ${trafficText(canary.counts)}`] : []),
    `started   ${age(startedAt, nowMs)} ago`,
    ...(deadline ? [`deadline  in ${age(new Date(nowMs), deadline.getTime())}`] : []),
    ...(reason ? [`reason    ${reason}`] : []),
    ...(failedTask ? [`logs      skein task logs ${failedTask}`] : []),
  ]
}

async function history(session: CliSession, ref: string): Promise<ExitCode> {
  const { services } = await session.cluster()
  const { id, version, stale = false } = await services.get(ref, session.call)
  const nowMs = session.deps.clock.wallMs()
  const columns: readonly Column<ServiceVersion>[] = [
    { head: 'VERSION', text: ({ specVersion }) => String(specVersion) },
    { head: 'STATE', text: ({ verdict }) => verdict ?? 'current' },
    { head: 'REPLACED', text: ({ replacedAt }) => (replacedAt ? `${age(replacedAt, nowMs)} ago` : '-') },
    { head: 'USES', text: ({ secrets, configs }) => [...secrets, ...configs].join(' ') || '-' },
    { head: 'RUNS', text: ({ image = '', command }) => `${image} ${commandText(command)}`.trim() },
  ]
  const items = await services.versions(id, session.call)
  session.output.list({ items, version, stale }, columns, ({ specVersion }) => String(specVersion))
  return exitCodes.done
}
