/**
 * `skein backup`, which writes the cluster state to an encrypted file or takes an off-site backup, and `skein restore`, which
 * bootstraps a new cluster's data directory from such a file.
 */

import { resolve } from 'node:path'
import type { Command } from 'commander'
import { pathArgument } from '../../../../base/text/command-text.js'
import { formatMemory } from '../../../../base/text/size-text.js'
import { invalidOption } from '../../../../model/options.js'
import type { RestoredCluster } from '../../../../peer/offline/restore.js'
import { addSharedOptions, formatOption, type WithSession } from '../../command.js'
import type { CliDeps } from '../../deps.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { addExamples } from '../../help/examples.js'
import { noPassphrase, passphraseOf } from '../../passphrase.js'
import { rejectTerminal, writeBytes } from '../../print/byte-output.js'
import { printable } from '../../print/print.js'
import { type CliSession, dataDir, passphraseIn } from '../../session.js'
import { addOffSiteCommands, backUpTo, backupTargetHelp } from './backups.js'
import { addSkipFlags } from './restore-flags.js'

export function addBackupCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein backup cluster.backup',
    'skein backup --to s3://backups/shop',
    "skein backups schedule s3://backups/shop --cron '0 3 * * *'",
    'skein backups ls s3://backups/shop',
    'skein backups verify s3://backups/shop',
    'skein backups files s3://backups/shop shop_uploads',
    'skein backups get s3://backups/shop shop_uploads invoices/42.pdf',
    'skein backups resume',
    'skein backups unschedule',
    'skein backups pin BACKUP_NAME',
    'skein backups unpin BACKUP_NAME',
    'skein restore cluster.backup --dir restored',
  ])
  const passphrase = 'reads the passphrase from SKEIN_PASSPHRASE or the first line of stdin'
  addSharedOptions(
    program
      .command('backup')
      .description(`back up the cluster state to an encrypted file, or the state and volumes to a URL; ${passphrase}`)
      .argument('[file]', 'output file, or - for stdout; an existing backup is replaced only when the new one is complete')
      .option('--images', 'include images stored in the cluster')
      .option('--to <url>', `write an off-site backup, including images and all bound volumes, to ${backupTargetHelp}`)
      .option('--pin', 'with --to: keep the backup until you unpin it; otherwise retention may delete it'),
  ).action(withSession(backup))
  addOffSiteCommands(program, withSession)
  const restoring = program
    .command('restore')
    .description(`restore a backup as a new cluster by creating the data directory of its first manager; ${passphrase}`)
    .argument('<file>', 'file created by skein backup, or - for stdin')
    .option('--dir <dir>', 'data directory to create; must be empty if it exists (env SKEIN_DIR, default ./.skein)')
    .option('--name <name>', 'name of the first manager; reuse a node name from the old cluster to inherit its labels')
  addSkipFlags(restoring).addOption(formatOption()).action(withSession(restore))
}

async function backup(
  session: CliSession,
  input: string | undefined,
  { images, to, ...flags }: { readonly images?: true; readonly to?: string; readonly pin?: true },
): Promise<ExitCode> {
  if (to !== undefined && input === undefined) return await backUpTo(session, to, flags)
  if (to !== undefined || input === undefined) throw invalidOption('file', 'give either a file or --to URL', undefined)
  if (flags.pin) throw invalidOption('pin', 'it needs --to URL; retention never deletes a backup file', undefined)
  if (input === '-') rejectTerminal(session.deps, 'backup')
  const passphrase = await passphraseOf(session)
  const onWarning = session.output.warn
  const pieces = (await session.cluster()).backup({ passphrase, signal: session.signal, onWarning, ...(images && { images }) })
  if (input === '-') {
    await writeBytes(session.deps, pieces)
    return exitCodes.done
  }
  const file = resolve(session.deps.cwd, input)
  const { writeBackup } = await import('../../../../features/backup/backup-file.js')
  const sizeBytes = await writeBackup(file, pieces)
  const message = `✔ ${file}: ${formatMemory(sizeBytes)}. Store the passphrase separately: you cannot restore the backup without it`
  session.output.value({ file, sizeBytes }, message, file)
  return exitCodes.done
}

async function restore(
  session: CliSession,
  input: string,
  flags: { readonly name?: string; readonly skipCompletedJobs?: boolean },
): Promise<ExitCode> {
  const dir = dataDir(session.deps, session.options)
  if (input === '-' && passphraseIn(session.deps) === undefined)
    throw noPassphrase('set SKEIN_PASSPHRASE, because stdin carries the backup')
  const passphrase = await passphraseOf(session)
  const { restoreBackup, restoreChunks } = await import('../../../../peer/offline/restore.js')
  const options = { dir, passphrase, name: flags.name, skipCompletedJobs: flags.skipCompletedJobs }
  const restored = await (input === '-'
    ? restoreChunks(stdinOf(session.deps), 'stdin', options)
    : restoreBackup(resolve(session.deps.cwd, input), options))
  for (const text of restored.warnings ?? []) session.output.warn(text)
  const start = `start its first manager, ${restored.name}, which prints how to join other nodes: skein up --dir ${pathArgument(dir)}`
  session.output.value(restored, restoredClusterLines(restored).toSpliced(2, 0, printable(start)), dir)
  return exitCodes.done
}

export async function* stdinOf(deps: CliDeps): AsyncGenerator<Uint8Array> {
  if (deps.isTyped) throw invalidOption('file', 'pipe a backup to this command, or name a file', undefined)
  const input = deps.openInput?.('plain')
  try {
    yield* (input?.items as AsyncIterable<Uint8Array> | undefined) ?? [await deps.readStdin()]
  } finally {
    input?.close()
  }
}

export function restoredClusterLines({
  dir,
  cluster,
  backup: was,
  services,
  keys,
  secrets,
  configs,
  nodes,
  missing = [],
}: RestoredCluster): readonly string[] {
  const lines = [
    `✔ new cluster ${cluster} in ${dir}, from the backup of cluster ${was.cluster} made at ${was.created}`,
    `  services ${services}, keys ${keys}, secrets ${secrets}, configs ${configs}`,
  ]
  if (nodes.length > 0)
    lines.push(`labels and availability will be applied to nodes that join under these names: ${nodes.join(' ')}`)
  if (missing.length > 0)
    lines.push(
      'the backup does not include these; garbage collection is paused until each is pushed or deployed again, or removed:',
    )
  for (const each of missing) lines.push(`  ${each}`)
  return lines.map(printable)
}
