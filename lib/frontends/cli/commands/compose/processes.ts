/** `skein compose kill` and `top`, which signal and list the processes of the project's containers. */

import type { Command } from 'commander'
import { pause } from '../../../../base/pause.js'
import { isContainer } from '../../../../model/nodes/driver-abilities.js'
import { resolveServiceSpec } from '../../../../model/spec/resolve-service.js'
import { parseSignal } from '../../../../model/tasks/signals.js'
import type { Service } from '../../../../protocol/contract/service-state.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { printable } from '../../print/print.js'
import type { CliSession } from '../../session.js'
import { showWait } from '../services/service-wait.js'
import { readDeployed } from './deployed.js'
import { confirmRemote, yesOption } from './remote.js'

interface KillFlags {
  readonly signal: string
  readonly yes?: boolean
}

/** The signals that ask a program to exit, by name and by number. */
const exitSignals = ['SIGINT', 'SIGQUIT', 'SIGKILL', 'SIGTERM', '2', '3', '9', '15']
const pollMs = 250

export function addProcessCommands(compose: Command, withSession: WithSession): void {
  addSharedOptions(compose.command('kill [service...]'))
    .description('send a signal to the containers of services; a service whose containers exit on it stays stopped')
    .option('-s, --signal <signal>', 'a name such as HUP, or a number', 'SIGKILL')
    .addOption(yesOption())
    .action(withSession(kill))
  addSharedOptions(compose.command('top [service...]'))
    .description("list the processes in the project's containers")
    .action(withSession(top))
}

async function kill(session: CliSession, refs: readonly string[], flags: KillFlags): Promise<ExitCode> {
  const signal = parseSignal(flags.signal)
  const { stack, selected, named } = await readDeployed(session, refs)
  const targets = selected.filter(({ name }) => named.includes(name))
  await confirmRemote(session, `send ${signal} to ${refs.join(', ') || stack}`, flags)
  const { tasks, services } = await session.cluster()
  const signalOne = async (service: Service) => {
    const { id, name, job } = service
    const awaited = exitSignals.includes(signal) ? await runningTasksOf(session, service) : []
    const { items } = await tasks.signal(id, signal, session.call)
    // Docker applies no restart policy to a container that it has signalled. A job's run just fails, and its schedule goes on.
    const hasExited =
      items.length > 0 &&
      job === undefined &&
      (items.every((each) => each.hasExited) || (await awaitExit(session, service, awaited)))
    return { name, containers: items, stopped: hasExited ? await services.stop(id, session.call) : undefined }
  }
  // One failure must not end the command before it has stopped the services that have exited.
  const settled = await Promise.allSettled(withContainers(targets, refs).map(signalOne))
  const results = settled.map((each) => {
    if (each.status === 'rejected') throw each.reason
    return each.value
  })
  const stopping = results.flatMap(({ stopped }) => stopped ?? [])
  if (stopping.length > 0) await showWait(session, stopping, 'stop')
  const items = results.map(({ name, containers, stopped }) => ({ name, containers, isStopped: stopped !== undefined }))
  const lines = items.map(({ name, containers, isStopped }) =>
    containers.length === 0 ? `= ${name} has no running container` : `✔ ${name} got ${signal}${isStopped ? ', and stopped' : ''}`,
  )
  session.output.value({ stack, signal, items }, lines.length === 0 ? 'there is no container to signal' : lines, [])
  return exitCodes.done
}

async function runningTasksOf(session: CliSession, { id }: Service): Promise<readonly string[]> {
  const { items } = await (await session.cluster()).tasks.list({ service: id }, session.call)
  return items.flatMap((task) => (task.observed === 'running' ? task.id : []))
}

/** Resolves with true if all these tasks exit within the service's grace period. */
async function awaitExit(session: CliSession, service: Service, tasks: readonly string[]): Promise<boolean> {
  if (tasks.length === 0) return false
  for (let leftMs = resolveServiceSpec(service.spec).resolved.task.stopGraceMs; leftMs > 0; leftMs -= pollMs) {
    await pause(session.deps.clock, pollMs, session.signal)
    if (!(await runningTasksOf(session, service)).some((id) => tasks.includes(id))) return true
  }
  session.output.warn(`${service.name} still runs; if it exits later, its restart policy applies, so use skein compose stop`)
  return false
}

async function top(session: CliSession, refs: readonly string[]): Promise<ExitCode> {
  const { selected } = await readDeployed(session, refs)
  const { tasks } = await session.cluster()
  const lists = await Promise.all(withContainers(selected, refs).map(({ id }) => tasks.processes(id, session.call)))
  const items = lists.flatMap((list) => list.items)
  const lines = items.flatMap(({ name, titles, processes }) => {
    const rows = [titles, ...processes].map((row) => row.map((cell) => printable(cell)))
    const widths = titles.map((_, at) => rows.reduce((width, row) => Math.max(width, row[at]?.length ?? 0), 0))
    const lineOf = (row: readonly string[]): string => row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join('   ')
    return [printable(name), ...rows.map((row) => lineOf(row).trimEnd()), '']
  })
  session.output.value({ items }, lines, [])
  return exitCodes.done
}

/** A named service without containers is passed on, so that the cluster refuses it. */
function withContainers(services: readonly Service[], refs: readonly string[]): readonly Service[] {
  return services.filter(({ spec }) => refs.length > 0 || isContainer(spec.task))
}
