/**
 * `skein backups`: schedules, lists, pins and verifies off-site backups, which hold the cluster state and volumes in S3 or a
 * directory. The API calls one such backup a "run".
 */
import type { Command } from 'commander'
import { formatMemory } from '../../../../base/text/size-text.js'
import { scheduleDefaults } from '../../../../model/data/off-site.js'
import { pauseText } from '../../../../model/data/restore-point.js'
import { ageText } from '../../../../model/data/transfer.js'
import { invalidOption } from '../../../../model/options.js'
import { modeLabels } from '../../../../model/stacks/stack-mode.js'
import { qualifiedName } from '../../../../model/tenants/namespace.js'
import type { BackupPlan, BackupRun, LeftOut, StoredRun } from '../../../../protocol/contract/data/off-site.js'
import { addSharedOptions, formatOption, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { count } from '../../flags.js'
import { passphraseOf } from '../../passphrase.js'
import { backupLines } from '../../print/backup-lines.js'
import { age, type Column } from '../../print/print.js'
import type { CliSession } from '../../session.js'
import { getFiles, listFiles } from './backup-files.js'
import { targetAt } from './restore-flags.js'

interface ScheduleFlags {
  readonly cron?: string
  readonly timezone?: string
  readonly keepLast?: number
  readonly keepDaily?: number
  readonly keepWeekly?: number
  readonly prune?: boolean
}

export const backupTargetHelp = 's3://bucket/prefix (using the AWS_* environment variables) or file:///path'

export function addOffSiteCommands(program: Command, withSession: WithSession): void {
  const backups = program
    .command('backups')
    .description('manage encrypted off-site backups of the cluster state and all bound volumes')
  const add = (usage: string, description: string): Command => addSharedOptions(backups.command(usage).description(description))
  const { cron, keep } = scheduleDefaults
  add('schedule', 'schedule automatic backups; reads the passphrase from SKEIN_PASSPHRASE or the first line of stdin')
    .argument('[url]', `${backupTargetHelp}; omit it to show the current schedule`)
    .option('--cron <expression>', `backup schedule as a cron expression (default "${cron}")`)
    .option('--timezone <zone>', 'time zone for the schedule and retention rules (default UTC)')
    .option('--keep-last <count>', `number of most recent backups to retain (default ${keep.last})`, count)
    .option('--keep-daily <count>', `number of daily backups to retain (default ${keep.daily})`, count)
    .option('--keep-weekly <count>', `number of weekly backups to retain (default ${keep.weekly})`, count)
    .option('--prune', 'delete backups that the --keep rules do not retain (default)')
    .option('--no-prune', 'never delete backups; use this if the credentials lack delete permission')
    .action(withSession(schedule))
  add('resume', 'resume scheduled backups on a restored cluster').action(withSession(resume))
  add('unschedule', 'remove the backup schedule and its credentials; existing backups are retained').action(
    withSession(unschedule),
  )
  add('ls', 'list off-site backups, newest first')
    .argument('[url]', 'backup location, read without a cluster (default: the leader lists the scheduled location)')
    .action(withSession(list))
  add('pin <run>', 'keep a backup in the scheduled location until you unpin it').action(withSession(pin))
  add('unpin <run>', 'let retention delete a pinned backup').action(withSession(unpin))
  backups
    .command('verify')
    .description('read a whole backup and verify its integrity; requires the passphrase, but no cluster')
    .argument('<url>', backupTargetHelp)
    .option('--run <name>', 'backup name from skein backups ls (default: the newest that includes all volumes)')
    .addOption(formatOption())
    .action(withSession(verify))
  const opening = (usage: string, description: string): Command =>
    backups
      .command(usage)
      .description(`${description}; requires the passphrase, but no cluster`)
      .argument('<url>', backupTargetHelp)
      .option('--run <name>', 'backup name from skein backups ls (default: the newest that includes all volumes)')
      .option('--namespace <name>', 'namespace of the volume')
      .addOption(formatOption())
  opening('files', 'list the volumes in a backup, or the files of one volume')
    .argument('[volume]', 'volume or path from the list of volumes')
    .argument('[path]', 'folder or file in the volume (default: all of it)')
    .option('-q, --quiet', 'print only names')
    .action(withSession(listFiles))
  opening('get', 'fetch a file or folder from a backup')
    .argument('<volume>', 'volume or path from skein backups files')
    .argument('[path]', 'folder or file in the volume (default: all of it)')
    .option('-o, --output <path>', 'new file or folder, an existing folder to put it in, or - for stdout (default: .)')
    .option('-f, --force', 'overwrite existing files')
    .action(withSession(getFiles))
}

/** Takes one off-site backup now. Prints the plan, each part as it is saved, and when retention will delete the backup. */
export async function backUpTo(session: CliSession, url: string, flags: { readonly pin?: true }): Promise<ExitCode> {
  const { output, signal } = session
  const target = { ...targetAt(session.deps, url), passphrase: await passphraseOf(session) }
  let printedPlanLines: readonly string[] = []
  const run = await (await session.cluster()).backups.run(target, {
    signal,
    pin: flags.pin,
    onRetry: ({ message }) => output.warn(`retrying for up to 15 minutes: ${message}`),
    onProgress(event) {
      if (event.type === 'saved') {
        const pause = event.pausedMs ? `; its tasks were paused for ${pauseText(event.pausedMs)}` : ''
        return output.print(`saved ${event.volume ?? "the cluster's state"}: ${formatMemory(event.sizeBytes)}${pause}`)
      }
      printedPlanLines = planLines(event)
      output.print(printedPlanLines)
    },
  })
  for (const line of omissionLines(run)) if (!printedPlanLines.includes(line)) output.print(line)
  await warnOfContainerFiles(session)
  output.value(run, `✔ ${runText(run)}. Store the passphrase separately: you cannot restore the backup without it`, run.name)
  if (!output.options.quiet) for (const line of retentionLines(run, session.deps.clock.wallMs())) output.print(line)
  return exitCodes.done
}

function retentionLines({ name, retention }: BackupRun, nowMs: number): readonly string[] {
  if (retention === undefined) return []
  const { expiresAt, displaces } = retention
  const when = expiresAt ? `in about ${ageText(expiresAt.getTime() - nowMs)}` : 'like a scheduled backup'
  return [
    `retention deletes it ${when}; to keep it, run skein backups pin ${name}`,
    ...displaces.map((older) => `because of it, the next scheduled backup deletes ${older}`),
  ]
}

async function pin(session: CliSession, name: string): Promise<ExitCode> {
  await (await session.cluster()).backups.pin(name, session.call)
  session.output.value({ name, isPinned: true }, `✔ ${name} is pinned: retention never deletes it`, name)
  return exitCodes.done
}

async function unpin(session: CliSession, name: string): Promise<ExitCode> {
  await (await session.cluster()).backups.unpin(name, session.call)
  session.output.value({ name, isPinned: false }, `✔ ${name} is unpinned: the next scheduled backup may delete it`, name)
  return exitCodes.done
}

async function schedule(session: CliSession, url: string | undefined, flags: ScheduleFlags): Promise<ExitCode> {
  const { cron, timezone, prune, keepLast: last, keepDaily: daily, keepWeekly: weekly } = flags
  if (url === undefined) {
    if ((cron ?? timezone ?? prune ?? last ?? daily ?? weekly) === undefined) return await show(session)
    throw invalidOption(
      'url',
      'url: changing the schedule also stores the credentials and the passphrase, so give its URL too',
      undefined,
    )
  }
  const target = { ...targetAt(session.deps, url), passphrase: await passphraseOf(session) }
  const spec = { ...target, cron, timezone, prune, keep: { last, daily, weekly } }
  const { backups } = await session.cluster()
  const { schedule: earlier, lastGood } = await backups.status(session.call)
  const now = await backups.schedule(spec, session.call)
  for (const text of now.warnings) session.output.warn(text)
  const beginsPruning = now.prune !== false && (earlier === undefined || earlier.prune === false || earlier.url !== now.url)
  if (beginsPruning && lastGood !== undefined)
    session.output.print('retention also deletes earlier backups in this location; to keep one, run skein backups pin NAME')
  return await show(session)
}

async function resume(session: CliSession): Promise<ExitCode> {
  await (await session.cluster()).backups.resume(session.call)
  return await show(session)
}

async function show(session: CliSession): Promise<ExitCode> {
  const { backups } = await session.cluster()
  const status = await backups.status(session.call)
  if (status.stale) session.output.printStale()
  else if (status.schedule?.url !== undefined) session.output.print(planLines(await backups.plan(session.call)))
  const { url, cron, timezone, keep, prune, failure, verifiedAt } = status.schedule ?? {}
  const retentionText = prune === false ? 'every backup' : keep && `${keep.last} last, ${keep.daily} daily, ${keep.weekly} weekly`
  const rows = [
    url && `target   ${url}`,
    retentionText && `runs     at ${cron} (${timezone}); keeps ${retentionText}`,
    ...backupLines(status, session.deps.clock.wallMs()),
    verifiedAt && `verified ${verifiedAt.toISOString()}`,
    failure && `failure  ${failure}`,
  ].flatMap((row) => row || [])
  session.output.value(status, rows.length > 0 ? rows : 'no backup is scheduled', url ?? [])
  return exitCodes.done
}

async function unschedule(session: CliSession): Promise<ExitCode> {
  await (await session.cluster()).backups.unschedule(session.call)
  session.output.value({ removed: ['schedule'] }, 'removed the backup schedule; existing backups remain on the target', [])
  return exitCodes.done
}

async function list(session: CliSession, url: string | undefined): Promise<ExitCode> {
  const { listBackups } = await import('../../../../features/backup/stored-runs.js')
  const { output, signal, call } = session
  const nowMs = session.deps.clock.wallMs()
  const backups = url === undefined ? (await session.cluster()).backups : undefined
  if (backups !== undefined) for (const line of backupLines(await backups.status(call), nowMs)) output.print(line)
  const items = await (backups?.list(call) ?? listBackups({ ...targetAt(session.deps, url ?? ''), signal }))
  const columns: readonly Column<StoredRun>[] = [
    { head: 'RUN', text: ({ name }) => name },
    { head: 'AGE', text: ({ startedAt }) => age(startedAt, nowMs) },
    { head: 'SIZE', text: ({ sizeBytes }) => formatMemory(sizeBytes) },
    {
      head: 'STATE',
      text: ({ state, isPinned }) => (isPinned ? `${state}, pinned` : state),
      tone: ({ state }) => (state === 'complete' ? 'good' : 'bad'),
    },
  ]
  output.list({ items, version: 0, stale: false }, columns, ({ name }) => name)
  return exitCodes.done
}

async function verify(session: CliSession, url: string, flags: { readonly run?: string }): Promise<ExitCode> {
  const { verifyBackup } = await import('../../../../features/backup/stored-runs.js')
  const { output, signal } = session
  const run = await verifyBackup({
    ...targetAt(session.deps, url),
    passphrase: await passphraseOf(session),
    run: flags.run,
    signal,
  })
  for (const line of omissionLines(run)) output.print(line)
  output.value(run, `✔ ${runText(run)}; all data verified`, run.name)
  return exitCodes.done
}

/**
 * Warns that files written inside containers are not backed up, if any service runs with Docker Compose's semantics, under which
 * containers are reused. The backup is stored by now, so a failed look-up must not fail the command.
 */
async function warnOfContainerFiles(session: CliSession): Promise<void> {
  const { services } = await session.cluster()
  const found = await services.list({ labels: { [modeLabels.mode]: 'compose' } }, session.call).catch(() => undefined)
  if (found?.items.length) session.output.print("a backup omits the containers' files outside volumes and mounted folders")
}

function planLines({ pauses, leftOut, skipped = [] }: BackupPlan): readonly string[] {
  const paused =
    pauses.length === 0
      ? 'no tasks are paused during a backup'
      : `these tasks are paused while their snapshots are taken: ${pauses.join(', ')}`
  return [paused, ...leftOut.map(leftOutLine), ...skipped.map(skippedLine)]
}

function omissionLines({ leftOut, skipped = [], warnings }: BackupRun): readonly string[] {
  return [...leftOut.map(leftOutLine), ...skipped.map(skippedLine), ...warnings.map((text) => `warning: ${text}`)]
}

function skippedLine(name: string): string {
  return `skipped: ${name}, which has the backup mode skip`
}

function leftOutLine(each: LeftOut): string {
  return `left out: ${each.mount} of ${qualifiedName(each, each.service)}, because ${each.why}; ${each.cure}`
}

function runText({ name, volumes, projectFiles = [], composeFiles = [], sizeBytes }: BackupRun): string {
  const counted = ({ length }: readonly string[], noun: string): string => `${length} ${noun}${length === 1 ? '' : 's'}`
  const extras = [
    ...(projectFiles.length === 0 ? [] : [counted(projectFiles, 'project path')]),
    ...(composeFiles.length === 0 ? [] : [counted(composeFiles, 'Compose file')]),
  ]
  const files = extras.length === 0 ? '' : `, with ${extras.join(' and ')}`
  return `backup ${name}: the state and ${counted(volumes, 'volume')}${files}, ${formatMemory(sizeBytes)}`
}
