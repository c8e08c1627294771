/**
 * `skein task …`: lists, inspects and explains tasks, and shows their logs. A task is one attempt to run a replica (a slot) of a
 * service. Other commands reuse the task table's columns.
 */

import type { Command } from 'commander'
import { isFailing } from '../../../../model/spec/health.js'
import type { TaskState } from '../../../../model/tasks/task.js'
import { workingDirNote } from '../../../../model/tasks/task-status.js'
import type { Task, Why } from '../../../../protocol/contract/tasks.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { addExamples } from '../../help/examples.js'
import { age, type Column, printable } from '../../print/print.js'
import type { CliSession } from '../../session.js'
import { addLogOptions, clusterForLogs, type LogFlags, logOptions, printLogs } from './logs.js'
import { addTaskAccessCommands } from './task-access.js'

export function addTaskCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein task ls --service web',
    'skein task why web.1',
    'skein task cp web.1:/etc/nginx ./nginx',
    'skein task exec --interactive --tty web.1 -- sh',
    'skein task inspect web.1',
    'skein task logs web.1 --tail 50',
    'skein task stats web.1',
  ])
  const task = program.command('task').description('manage tasks: the containers and processes that run service replicas')
  const add = (usage: string, description: string): Command => addSharedOptions(task.command(usage).description(description))
  add('ls', 'list tasks')
    .addOption(allNamespacesOption())
    .option('--service <service>', 'only list tasks of this service')
    .option('--node <node>', 'only list tasks on this node')
    .action(withSession(list))
  add('why <task>', "explain the state and placement of a task, or of a service's first task that has a problem").action(
    withSession(explainTask),
  )
  add('inspect <task>', 'show details of a task as JSON').action(withSession(inspect))
  addLogOptions(add('logs <task>', 'show the logs of a task')).action(withSession(logs))
  addTaskAccessCommands(task, withSession)
}

const failed: ReadonlySet<TaskState> = new Set(['failed', 'rejected', 'orphaned'])

/** Shortens the digest to twelve digits, as Docker does. */
export function shortImage(image: string): string {
  return image.replace(/(@\w+:\w{12})\w+/, '$1')
}

const imageColumn: Column<Task> = { head: 'IMAGE', text: ({ image = '-' }) => shortImage(image) }

export function taskColumns(nowMs: number, tasks: readonly Task[]): readonly Column<Task>[] {
  return [
    { head: 'ID', text: ({ id }) => id },
    { head: 'NAME', text: ({ name }) => name },
    ...(tasks.some(({ image }) => image !== undefined) ? [imageColumn] : []),
    { head: 'NODE', text: ({ nodeName, node }) => nodeName ?? node ?? '-' },
    { head: 'DESIRED', text: ({ desired }) => desired },
    { head: 'STATE', text: (task) => `${signOf(task)} ${task.observed}`, tone: toneOf },
    { head: 'SINCE', text: ({ updatedAt }) => age(updatedAt, nowMs) },
    { head: 'EXIT', text: ({ exitCode }) => (exitCode === undefined ? '-' : String(exitCode)) },
    { head: 'WHY', text: reasonOf },
  ]
}

function reasonOf(task: Task): string {
  const { why: reason, observed, away, canary } = task
  const explanation = away ? 'its node is down' : observed === 'running' && toneOf(task) === 'good' ? '' : reason
  if (!canary) return explanation
  return explanation === '' ? 'canary' : `canary; ${explanation}`
}

/** By service, then slot, the newest attempt first. */
export function inSlotOrder(tasks: readonly Task[]): readonly Task[] {
  return [...tasks].sort(
    (a, b) => compareCodeUnits(a.serviceName, b.serviceName) || a.slot - b.slot || b.generation - a.generation,
  )
}

/** Compares by code units, so that the order is the same on every host. */
export function compareCodeUnits(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

const signs = { good: '✔', bad: '✖', waiting: '○' } as const

function signOf(task: Task): string {
  return signs[toneOf(task)]
}

/** When a task's node is down, the observed state is only the last one reported. */
function toneOf(task: Task): keyof typeof signs {
  const { observed, away, ready } = task
  if (ready === false && !away) return 'waiting'
  if (failed.has(observed)) return 'bad'
  return observed === 'complete' || (observed === 'running' && !away && !isFailing(task)) ? 'good' : 'waiting'
}

async function list(session: CliSession, options: { readonly service?: string; readonly node?: string }): Promise<ExitCode> {
  const cluster = await session.cluster()
  const filter = {
    ...(options.service === undefined ? {} : { service: (await cluster.services.get(options.service, session.call)).id }),
    ...(options.node === undefined ? {} : { node: (await cluster.nodes.get(options.node, session.call)).id }),
  }
  const tasks = await cluster.tasks.list(filter, session.call)
  session.output.list(
    { ...tasks, items: inSlotOrder(tasks.items) },
    taskColumns(session.deps.clock.wallMs(), tasks.items),
    ({ id }) => id,
  )
  return exitCodes.done
}

async function explainTask(session: CliSession, ref: string): Promise<ExitCode> {
  const response = await (await session.cluster()).tasks.why(ref, session.call)
  if (response.stale === true) session.output.printStale()
  session.output.value(response, explanationLines(response, session.deps.clock.wallMs()), response.text)
  return exitCodes.done
}

function explanationLines({ task, text, placement, history }: Why, nowMs: number): readonly string[] {
  const reasons = placement?.reasons.map(({ reason }) => reason) ?? []
  // Strip the reasons from the manager's summary, because they are printed on separate lines below.
  const summary = `: ${reasons.join('; ')}`
  const head = reasons.length > 0 && text.endsWith(summary) ? text.slice(0, -summary.length) : text
  const exit = task.exitCode === undefined ? '' : `, exit code ${task.exitCode}`
  const lines = [
    `${signOf(task)} ${printable(head)}`,
    `  task ${task.id}, ${task.observed} for ${age(task.updatedAt, nowMs)}${exit}`,
  ]
  if (placement !== undefined) {
    lines.push(`${placement.evaluated === 1 ? '1 node' : `${placement.evaluated} nodes`} evaluated:`)
    for (const reason of reasons) lines.push(`  ${printable(reason)}`)
  }
  if (history.length > 0) lines.push('earlier attempts, newest first:')
  for (const before of history) {
    lines.push(
      `  ${before.id}  ${signOf(before)} ${before.observed} on ${before.nodeName ?? '-'}  ${printable(before.why + workingDirNote(before))}`,
    )
  }
  return lines
}

async function inspect(session: CliSession, ref: string): Promise<ExitCode> {
  session.output.json(await (await session.cluster()).tasks.get(ref, session.call))
  return exitCodes.done
}

async function logs(session: CliSession, ref: string, flags: LogFlags): Promise<ExitCode> {
  const options = logOptions(session, flags)
  const { tasks } = await clusterForLogs(session)
  return printLogs(session, flags, tasks.logs(ref, options), (id) => id)
}
