/**
 * `skein job`: lists, runs, suspends and resumes jobs. A job is a service whose tasks run to completion, once or on a cron
 * schedule. A "run" is one execution, and restarting the service starts a new one.
 */

import { type Command, Option } from 'commander'
import { isSkeinError, SkeinError } from '../../../../base/errors.js'
import type { PastRun, Service } from '../../../../protocol/contract/service-state.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { addExamples } from '../../help/examples.js'
import { type Column, durationText } from '../../print/print.js'
import type { CliSession } from '../../session.js'
import { type WaitFlags, waitFor } from './service-wait.js'

export function addJobCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein job ls',
    'skein job run report',
    'skein job runs report',
    'skein job suspend report',
    'skein job resume report',
  ])
  const job = program.command('job').description('manage jobs: services that run to completion, once or on a schedule')
  const add = (usage: string, description: string): Command => addSharedOptions(job.command(usage).description(description))
  add('ls', 'list the jobs with their state, last success and next run')
    .addOption(allNamespacesOption())
    .action(withSession(list))
  add('runs <job>', 'list recent runs of a job, newest first').action(withSession(listRuns))
  add('run <job>', 'run a job now, unless a run is in progress, and wait for the result')
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
    .option('--if-idle', 'if a run is in progress, wait for it (the default)')
    .addOption(new Option('--force', 'stop a run in progress, and start over').conflicts('ifIdle'))
    .action(withSession(runNow))
  add('suspend <job>', 'suspend the schedule of a job; a run in progress continues').action(
    withSession((session, ref: string) => setSuspended(session, ref, { suspended: true })),
  )
  add('resume <job>', 'resume the schedule of a job from its next scheduled time').action(
    withSession((session, ref: string) => setSuspended(session, ref, { suspended: false })),
  )
}

/** What `service ps` and `job runs` print about a schedule. Empty for other services. */
export function scheduleLines(service: Service): readonly string[] {
  const { name, job, spec } = service
  if (job === undefined || spec.mode?.schedule === undefined) return []
  const { lastSuccessAt, lastSkipped } = job
  return [
    `${name}: last success ${timeText(lastSuccessAt, 'none')}, next run ${nextText(service)}`,
    ...(lastSkipped ? [`${name}: last skipped ${timeText(lastSkipped.to)}: ${lastSkipped.why}`] : []),
  ]
}

const jobColumns: readonly Column<Service>[] = [
  { head: 'NAME', text: ({ name }) => name },
  { head: 'SCHEDULE', text: ({ spec }) => spec.mode?.schedule?.cron ?? '-' },
  { head: 'STATE', text: (service) => stateOf(service) ?? '-', tone: (service) => toneOf(stateOf(service)) },
  { head: 'LAST SUCCESS', text: ({ job }) => timeText(job?.lastSuccessAt) },
  { head: 'NEXT RUN', text: nextText },
  { head: 'WHY', text: ({ why }) => why ?? '' },
]

const runColumns: readonly Column<PastRun>[] = [
  { head: 'VERSION', text: ({ specVersion }) => String(specVersion) },
  { head: 'STATE', text: ({ state }) => state, tone: ({ state }) => toneOf(state) },
  { head: 'SCHEDULED FOR', text: ({ scheduledFor }) => timeText(scheduledFor) },
  { head: 'STARTED', text: ({ startedAt }) => timeText(startedAt) },
  { head: 'TOOK', text: ({ startedAt, endedAt }) => (endedAt ? durationText(endedAt.getTime() - startedAt.getTime()) : '-') },
  { head: 'WHY', text: ({ why }) => why ?? '' },
]

function stateOf({ job, stopped }: Service): string | undefined {
  return stopped ? 'stopped' : job?.state
}

function toneOf(state: string | undefined): 'good' | 'waiting' | 'bad' {
  if (state === 'failed' || state === 'timed-out') return 'bad'
  return state === 'succeeded' ? 'good' : 'waiting'
}

function nextText({ spec, job }: Service): string {
  return spec.mode?.schedule?.suspended ? 'suspended' : timeText(job?.nextRunAt)
}

function timeText(at: Date | undefined, absent = '-'): string {
  return at?.toISOString().replace(/\.\d+Z$/, 'Z') ?? absent
}

async function list(session: CliSession): Promise<ExitCode> {
  const all = await (await session.cluster()).services.list({}, session.call)
  session.output.list({ ...all, items: all.items.filter(({ job }) => job !== undefined) }, jobColumns, ({ id }) => id)
  return exitCodes.done
}

async function listRuns(session: CliSession, ref: string): Promise<ExitCode> {
  const service = await jobOf(session, ref)
  const { job, version, stale = false } = service
  for (const line of scheduleLines(service)) session.output.print(line)
  session.output.list({ items: job?.runs ?? [], version, stale }, runColumns, ({ specVersion }) => String(specVersion))
  return exitCodes.done
}

async function runNow(session: CliSession, ref: string, options: WaitFlags & { readonly force?: boolean }): Promise<ExitCode> {
  const service = await jobOf(session, ref)
  const { id, name, stopped, job } = service
  if (stopped) {
    const message = `job ${name} is stopped; start it first with skein service start ${name}`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'stopped', reason: 'service-stopped', name })
  }
  if (job?.state === 'running') {
    const startedAt = job.runs?.[0]?.startedAt
    const run = `the run of ${name} that ${startedAt ? `started at ${timeText(startedAt)}` : 'is in progress'}`
    if (!options.force) {
      session.output.print(`${run} continues; no new run was started, but --force would replace it`)
      // The kind `restart` makes `waitFor` wait for the run to finish, even if the job has a schedule.
      return waitFor(session, [service], options, 'restart')
    }
    session.output.warn(`${run} is stopped, and the job starts over`)
  }
  const { services } = await session.cluster()
  const restart = (o: { readonly ifVersion?: number } = {}) => services.restart(id, { ...session.call, ...o })
  const started = options.force
    ? await restart()
    : await restart({ ifVersion: service.version }).catch((error: unknown) => {
        if (isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) return undefined
        throw error
      })
  // If the job has changed since the check above, another run may have begun.
  return started === undefined ? runNow(session, id, options) : waitFor(session, [started], options, 'restart')
}

async function setSuspended(session: CliSession, ref: string, { suspended }: { readonly suspended: boolean }): Promise<ExitCode> {
  const { services } = await session.cluster()
  const service = await services.update(
    ref,
    ({ mode, ...spec }) => {
      if (typeof mode !== 'object' || mode.schedule === undefined) throw notApplicableError(spec.name, 'has no schedule')
      const { suspended: _was, ...schedule } = mode.schedule
      return { ...spec, mode: { ...mode, schedule: { ...schedule, ...(suspended && { suspended }) } } }
    },
    session.call,
  )
  session.output.value(service, scheduleLines(service), service.id)
  return exitCodes.done
}

async function jobOf(session: CliSession, ref: string): Promise<Service> {
  const service = await (await session.cluster()).services.get(ref, session.call)
  if (service.job === undefined) throw notApplicableError(service.name, 'is not a job')
  return service
}

function notApplicableError(name: string, message: string): SkeinError<'ERR_SKEIN_PRECONDITION'> {
  return new SkeinError('ERR_SKEIN_PRECONDITION', `service ${name} ${message}; skein job ls lists the jobs`, {
    what: 'job',
    reason: 'not-applicable',
  })
}
