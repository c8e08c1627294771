/** `skein stack logs`, which `skein compose logs` and a foreground `compose up` use too. */
import type { Command } from 'commander'
import { keyOf } from '../../../../model/stacks/members.js'
import { parseTaskId } from '../../../../model/tasks/task.js'
import type { StackLogLine } from '../../../../protocol/contract/insight/stack-logs.js'
import type { ExitCode } from '../../exit-codes.js'
import { count } from '../../flags.js'
import type { CliSession } from '../../session.js'
import { clusterForLogs, printLogs, sinceOf } from '../services/logs.js'

export interface StackLogFlags {
  readonly follow?: boolean
  readonly tail?: number | 'all'
  readonly since?: string
  readonly timestamps?: boolean
  readonly color?: boolean
  readonly logPrefix?: boolean
}

export function addStackLogOptions(command: Command): Command {
  return command
    .option('-f, --follow', 'follow log output until interrupted')
    .option('-n, --tail <n>', 'show the last n lines of each task (in Compose mode: replica), or all', (text) =>
      text === 'all' ? text : count(text),
    )
    .option('--since <when>', 'show logs since a relative time (10m) or timestamp (2026-01-31T12:00:00Z)')
    .option('-t, --timestamps', 'show timestamps')
    .option('--no-color', 'show no colors on a terminal')
    .option('--no-log-prefix', 'do not start each line with the name of its task')
}

/** @param services Empty for all. */
export async function printStackLogs(
  session: CliSession,
  stack: string,
  services: readonly string[],
  { tail, ...flags }: StackLogFlags,
): Promise<ExitCode> {
  const options = { follow: flags.follow, tail: tail === 'all' ? undefined : tail, ...sinceOf(flags, session) }
  const { stacks } = await clusterForLogs(session)
  const lines = stacks.logs(stack, { ...options, signal: session.signal, ...(services.length > 0 && { services }) })
  return await printStackLines(session, stack, lines, flags)
}

/** As in Compose, both streams go to stdout, so that `| grep` sees all lines. */
export function printStackLines(
  session: CliSession,
  stack: string,
  lines: AsyncIterable<StackLogLine>,
  flags: Omit<StackLogFlags, 'tail'>,
): Promise<ExitCode> {
  const nameOf = (task: string, { service, isPreDeploy }: StackLogLine): string =>
    `${keyOf(stack, service)}.${isPreDeploy ? 'pre-deploy' : (parseTaskId(task)?.slot ?? '')}`
  return printLogs(session, { ...flags, isMerged: true }, lines, nameOf)
}
