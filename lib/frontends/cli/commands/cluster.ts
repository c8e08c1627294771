/**
 * `skein status`, which shows the leader, the quorum, backups and open alerts ("problems"), and `skein invite`, which prints the
 * join string for a new node.
 */

import { Argument, type Command } from 'commander'
import { messageOf } from '../../../base/errors.js'
import type { NodeRole } from '../../../model/nodes/node.js'
import type { ProblemList } from '../../../protocol/contract/insight/problems.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Status } from '../../../protocol/contract/status.js'
import { addSharedOptions, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import { backupLines } from '../print/backup-lines.js'
import { problemLines } from '../print/problem-lines.js'
import { serviceNotes } from '../print/service-notes.js'
import type { CliSession } from '../session.js'

export function addClusterCommands(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein invite worker', 'skein status'])
  addSharedOptions(
    program.command('status').description('show cluster status and open problems, as seen by the connected peer'),
  ).action(withSession(status))
  const role = new Argument('<role>', 'role of the new node').choices(['worker', 'manager'])
  addSharedOptions(
    program.command('invite').description('print the join string for adding a node to the cluster').addArgument(role),
  ).action(withSession(invite))
}

async function status(session: CliSession): Promise<ExitCode> {
  const response = await (await session.cluster()).clusterStatus(session.call)
  if (response.stale) session.output.printStale()
  const isForPeople = session.output.options.format === 'table' && !session.output.options.quiet
  const [services, list, backups] = await Promise.all([
    isForPeople && !response.stale ? serviceLines(session) : [],
    isForPeople || session.output.options.format !== 'table' ? problemsOf(session, response) : 'not asked',
    backupsOf(session),
  ])
  const isKnown = typeof list !== 'string'
  const lines = isKnown ? problemLines(list, session.deps.clock.wallMs()) : [`problems not known: ${list}`]
  const problems = isKnown && {
    problems: list.items,
    ...(list.omitted > 0 && { problemsOmitted: list.omitted }),
    ...(list.unchecked && { problemsUnchecked: list.unchecked }),
    ...(list.limitedTo !== undefined && { problemsLimitedTo: list.limitedTo }),
  }
  const backup = backups === undefined ? [] : backupLines(backups, session.deps.clock.wallMs())
  const full = { ...response, ...problems, ...(backup.length > 0 && { backups }) }
  session.output.value(full, [...statusText(response), ...backup, ...services, ...lines], response.cluster)
  return exitCodes.done
}

/** Long enough for an election. A worker that reaches no manager need not try for long. */
const problemsWithinMs = { linked: 6_000, alone: 1_000 } as const

/** Resolves with the reason if there is no list. */
async function problemsOf(session: CliSession, { quorum }: Status): Promise<ProblemList | string> {
  const withinMs = quorum.reachable === 0 ? problemsWithinMs.alone : problemsWithinMs.linked
  const deadlineMs = Math.ceil(Math.min(withinMs, (session.remainingMs ?? Number.POSITIVE_INFINITY) / 2))
  try {
    return await (await session.cluster()).problems({ signal: session.signal, deadlineMs })
  } catch (error) {
    return messageOf(error)
  }
}

/**
 * The deadline for optional details. Users run `status` when things go wrong, so a slow or rejected call must not block its
 * output.
 */
const servicesWithinMs = 1_000

async function backupsOf(session: CliSession) {
  const { backups } = await session.cluster()
  return await backups.status({ signal: session.signal, deadlineMs: servicesWithinMs }).catch(() => undefined)
}

async function serviceLines(session: CliSession): Promise<readonly string[]> {
  const { services } = await session.cluster()
  const list = await services.list({}, { signal: session.signal, deadlineMs: servicesWithinMs }).catch(() => undefined)
  // Omit the notes about tasks that are not ready, which the list of problems already shows.
  const notes = (service: Service) => serviceNotes({ ...service, ready: service.running })
  return (list?.items ?? []).flatMap((service) => notes(service).map((note) => `service  ○ ${service.name}: ${note}`))
}

function statusText(status: Status): readonly string[] {
  const { quorum } = status
  const has = quorum.reachable * 2 > quorum.voters
  const sign = has ? (quorum.why ? '○' : quorum.unknown ? '?' : '✔') : '✖'
  const note = quorum.why ? `: ${quorum.why}` : quorum.unknown ? ' if they can reach each other' : ''
  const leader = status.leader === undefined ? '✖ none known' : `★ ${status.leaderName ?? status.leader} (${status.leader})`
  const rows = [
    ['cluster', status.cluster],
    ['asked', `${status.name} (${status.node}), ${status.role}${status.leading ? ', leads' : ''}`],
    ['leader', `${leader}, term ${status.term}`],
    ['quorum', `${sign} ${quorum.reachable} of ${quorum.voters} managers reachable, may lose ${quorum.mayLose}${note}`],
    ...(status.oneDisk ? [['writes', '○ on one disk only: a second running manager would store them too'] as const] : []),
    ['level', `${status.level ?? 1}`],
    ['log', `committed ${status.commitIndex}, applied ${status.appliedIndex}`],
  ] as const
  return rows.map(([name, value]) => `${name.padEnd(8)} ${value}`)
}

async function invite(session: CliSession, role: NodeRole): Promise<ExitCode> {
  const join = await (await session.cluster()).invite(role, session.call)
  session.output.value({ role, join }, join, join)
  if (!session.output.options.quiet && session.output.options.format === 'table') {
    session.output.print('Anyone with this string can join the cluster. On the new machine, run: skein up --join THE-STRING')
  }
  return exitCodes.done
}
