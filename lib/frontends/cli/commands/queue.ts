/**
 * `skein queue`: inspects and manages the durable job queues of apps. A `dead` job is a dead-letter job, which has failed for
 * good unless it is retried.
 */

import { type Command, InvalidArgumentError, Option } from 'commander'
import { SkeinError } from '../../../base/errors.js'
import { jobStates } from '../../../model/apps/queue.js'
import type { QueueSchedule } from '../../../protocol/contract/apps/job-schedules.js'
import type { QueueJobState, QueueJobSummary, QueueStatus } from '../../../protocol/contract/apps/queues.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { count } from '../flags.js'
import { addExamples } from '../help/examples.js'
import { age, type Column, durationText } from '../print/print.js'
import type { CliSession } from '../session.js'

type Removable = Exclude<QueueJobState, 'active'>

const removable = jobStates.filter((state) => state !== 'active')
/**
 * `cancelled` is left out of `ls`, because scripts read its columns by position, and of `purge --all`, because purging completed
 * jobs includes the cancelled ones.
 */
const isNotCancelled = (state: QueueJobState): boolean => state !== 'cancelled'
const pageMax = 500
const displayedDeadMax = 10

export function addQueueCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein queue ls',
    'skein queue jobs mail --state dead',
    'skein queue retry mail order-7',
    'skein queue inspect mail order-7',
    'skein queue promote mail order-7',
    'skein queue cancel mail order-7',
    'skein queue purge mail --state completed',
    'skein queue schedules mail',
    'skein queue unschedule mail digest-7',
    'skein queue pause mail',
    'skein queue resume mail',
  ])
  const queue = program.command('queue').description('manage job queues')
  const add = (usage: string, description: string): Command => addSharedOptions(queue.command(usage).description(description))
  add('ls', 'list queues and their job counts').addOption(allNamespacesOption()).action(withSession(list))
  add(
    'inspect <queue> [id]',
    'show a queue and its oldest dead-letter jobs, or a job with its data, dependencies, progress and logs',
  ).action(withSession(inspect))
  add('jobs <queue>', 'list the jobs in a queue')
    .addOption(new Option('--state <state>', 'only list jobs in this state').choices(jobStates))
    .option('--limit <n>', 'maximum number of jobs to list (default 100)', count)
    .action(withSession(jobs))
  add('retry <queue> [id...]', 'retry dead-letter jobs (default: all of them), or cancelled jobs that others wait for').action(
    withSession(retry),
  )
  add('promote <queue> <id...>', 'start delayed jobs now').action(withSession(promote))
  add('cancel <queue> <id...>', 'cancel jobs permanently, aborting any that are running')
    .option('--force', 'unblock their groups, even though a handler may still be running')
    .action(withSession(cancel))
  add('purge <queue> [id...]', 'remove jobs (default: all finished jobs)')
    .option('--state <state>', 'remove the jobs in this state; may be repeated', states)
    .addOption(new Option('--all', 'remove all jobs that are not active').conflicts('state'))
    .action(withSession(purge))
  add('schedules <queue>', 'list the job schedules of a queue')
    .option('--limit <n>', 'maximum number of schedules to list (default 100)', count)
    .action(withSession(schedules))
  add('unschedule <queue> <id...>', 'remove job schedules; jobs that they have added remain').action(withSession(unschedule))
  add('pause <queue>', 'pause a queue; active jobs keep running').action(withSession(pause))
  add('resume <queue>', 'resume a paused queue').action(withSession(resume))
}

async function list(session: CliSession): Promise<ExitCode> {
  const queues = await (await session.cluster()).queues.list(session.call)
  const columns: readonly Column<QueueStatus>[] = [
    { head: 'NAME', text: ({ name }) => name },
    ...jobStates
      .filter(isNotCancelled)
      .map((state) => ({ head: state.toUpperCase(), text: ({ counts }: QueueStatus) => String(counts[state]) })),
    { head: 'WORKERS', text: ({ workers }) => (queues.stale ? '-' : String(workers)) },
    { head: 'OLDEST', text: longestWait },
    { head: 'STATE', text: ({ isPaused }) => (isPaused ? 'paused' : 'running') },
  ]
  session.output.list(queues, columns, ({ name }) => name)
  return exitCodes.done
}

function longestWait({ counts, oldestWaitingMs, oldestBlockedMs = 0 }: QueueStatus): string {
  return counts.waiting === 0 && oldestBlockedMs === 0 ? '-' : age(new Date(0), Math.max(oldestWaitingMs, oldestBlockedMs))
}

async function inspect(session: CliSession, name: string, id: string | undefined): Promise<ExitCode> {
  const { queues, status } = await requireQueue(session, name)
  if (id === undefined) {
    const dead = await queues.jobs(name, { ...session.call, state: 'dead', limit: displayedDeadMax })
    session.output.json({ ...status, deadJobs: dead.items })
    return exitCodes.done
  }
  const job = await queues.job(name, id, session.call)
  if (job === undefined) throw notFound('job', id, `queue ${name} has no job ${id}; see skein queue jobs`)
  session.output.json(job)
  return exitCodes.done
}

async function jobs(
  session: CliSession,
  name: string,
  o: { readonly state?: QueueJobState; readonly limit?: number },
): Promise<ExitCode> {
  const { queues, version } = await requireQueue(session, name)
  const { state, limit = 100 } = o
  const { items, hasMore } = await firstItems(limit, (page) => queues.jobs(name, { ...session.call, state, ...page }))
  const columns: readonly Column<QueueJobSummary>[] = [
    { head: 'ID', text: ({ id }) => id },
    { head: 'STATE', text: (job) => job.state },
    { head: 'AT', text: ({ at }) => at.toISOString() },
    { head: 'ATTEMPTS', text: ({ attempts }) => String(attempts) },
    { head: 'GROUP', text: ({ group }) => group ?? '-' },
    { head: 'NODE', text: ({ node }) => node ?? '-' },
    { head: 'LAST ERROR', text: ({ errors }) => errors.at(-1)?.message ?? '-' },
  ]
  session.output.list({ items, version, stale: false }, columns, ({ id }) => id)
  if (hasMore) session.output.print('there are more jobs; raise --limit, or choose a --state')
  return exitCodes.done
}

async function schedules(session: CliSession, name: string, { limit = 100 }: { readonly limit?: number }): Promise<ExitCode> {
  const { queues, version } = await requireQueue(session, name)
  const { items, hasMore } = await firstItems(limit, (page) => queues.schedules(name, { ...session.call, ...page }))
  const columns: readonly Column<QueueSchedule>[] = [
    { head: 'ID', text: ({ id }) => id },
    {
      head: 'TIMING',
      text: ({ cron, timezone, everyMs = 0 }) => (cron ? `${cron} (${timezone})` : `every ${durationText(everyMs)}`),
    },
    { head: 'STATE', text: ({ nextAt, isDelayed }) => (nextAt === undefined ? 'finished' : isDelayed ? 'delayed' : 'scheduled') },
    { head: 'NEXT', text: ({ nextAt }) => nextAt?.toISOString() ?? '-' },
    { head: 'RUNS', text: ({ runs, runsMax }) => (runsMax === undefined ? String(runs) : `${runs}/${runsMax}`) },
    { head: 'SKIPPED', text: ({ skipped }) => String(skipped) },
    { head: 'LAST JOB', text: ({ lastJob }) => lastJob ?? '-' },
  ]
  session.output.list({ items, version, stale: false }, columns, ({ id }) => id)
  if (hasMore) session.output.print('there are more schedules; raise --limit')
  return exitCodes.done
}

async function firstItems<Item>(
  limit: number,
  read: (page: {
    after: string | undefined
    limit: number
  }) => Promise<{ readonly items: readonly Item[]; readonly next?: string }>,
) {
  const items: Item[] = []
  let after: string | undefined
  do {
    const page = await read({ after, limit: Math.min(limit - items.length, pageMax) })
    items.push(...page.items)
    after = page.next
  } while (after !== undefined && items.length < limit)
  return { items, hasMore: after !== undefined }
}

async function unschedule(session: CliSession, name: string, ids: readonly string[]): Promise<ExitCode> {
  const { queues } = await requireQueue(session, name)
  let removed = 0
  for (const id of new Set(ids)) removed += Number(await queues.unschedule(name, id, session.call))
  return report(session, name, ids, ['removed', removed, 'schedule'], 'unknown')
}

async function retry(session: CliSession, name: string, ids: readonly string[]): Promise<ExitCode> {
  const { queues } = await requireQueue(session, name)
  const retried = await queues.retry(name, { ...session.call, ids: ids.length === 0 ? undefined : ids })
  return report(session, name, ids, ['retried', retried], 'unknown, or not dead')
}

async function promote(session: CliSession, name: string, ids: readonly string[]): Promise<ExitCode> {
  const { queues } = await requireQueue(session, name)
  const promoted = await queues.promote(name, ids, session.call)
  return report(session, name, ids, ['promoted', promoted], 'unknown, not delayed, or reserved for a blocked worker')
}

async function cancel(
  session: CliSession,
  name: string,
  ids: readonly string[],
  o: { readonly force?: boolean },
): Promise<ExitCode> {
  const { queues } = await requireQueue(session, name)
  return report(
    session,
    name,
    ids,
    ['cancelled', await queues.cancel(name, ids, { ...session.call, force: o.force })],
    'unknown, or finished',
  )
}

async function purge(
  session: CliSession,
  name: string,
  ids: readonly string[],
  o: { readonly state?: readonly Removable[]; readonly all?: boolean },
): Promise<ExitCode> {
  const { queues } = await requireQueue(session, name)
  const which = { ids: ids.length === 0 ? undefined : ids, states: o.all ? removable.filter(isNotCancelled) : o.state }
  const removed = await queues.purge(name, { ...session.call, ...which })
  return report(
    session,
    name,
    ids,
    ['removed', removed],
    `unknown, ${o.state ? 'in another state' : 'active'}, or needed by other jobs`,
  )
}

/** A queue can be paused before its first job. */
async function pause(session: CliSession, name: string): Promise<ExitCode> {
  await (await session.cluster()).queues.pause(name, session.call)
  session.output.value({ name, isPaused: true }, `queue ${name} is paused`, name)
  return exitCodes.done
}

async function resume(session: CliSession, name: string): Promise<ExitCode> {
  await (await requireQueue(session, name)).queues.resume(name, session.call)
  session.output.value({ name, isPaused: false }, `queue ${name} runs`, name)
  return exitCodes.done
}

/** Throws for an unknown queue. The API treats one as empty, which would hide a typo. */
async function requireQueue(session: CliSession, name: string) {
  const { queues } = await session.cluster()
  const { items, version } = await queues.list(session.call)
  const status = items.find((each) => each.name === name)
  if (status === undefined)
    throw notFound('queue', name, `no queue named ${name} has a job, a schedule or a setting; see skein queue ls`)
  return { queues, status, version }
}

/**
 * Prints how many jobs or schedules were affected (`done`). If that is fewer than the `ids` that the user named, prints
 * `failureReason` and fails the command.
 */
function report(
  { output }: CliSession,
  name: string,
  ids: readonly string[],
  [verb, done, noun = 'job']: readonly [string, number, string?],
  failureReason: string,
): ExitCode {
  output.value({ name, [verb]: done }, `queue ${name}: ${verb} ${done} ${noun}${done === 1 ? '' : 's'}`, String(done))
  const missed = new Set(ids).size - done
  if (missed <= 0) return exitCodes.done
  output.print(`${missed} of the named ${noun}s ${missed === 1 ? 'is' : 'are'} ${failureReason}`)
  return exitCodes.failed
}

function states(text: string, before: readonly Removable[] = []): readonly Removable[] {
  const state = removable.find((each) => each === text)
  if (state === undefined)
    throw new InvalidArgumentError(`Expected one of ${removable.join(', ')}. Active jobs are never removed.`)
  return before.includes(state) ? before : [...before, state]
}

function notFound(kind: string, ref: string, message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind, ref })
}
