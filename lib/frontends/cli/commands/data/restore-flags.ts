/** The flags that name an off-site backup to restore. Every `skein up` loads this file, so it imports little. */

import { type Command, Option } from 'commander'
import { s3From } from '../../../../model/data/off-site.js'
import { invalidOption } from '../../../../model/options.js'
import type { BackupTarget } from '../../../../protocol/contract/data/off-site.js'
import type { CliDeps } from '../../deps.js'

export interface RestoreFlags {
  readonly restore?: string
  readonly run?: string
  readonly rehearse?: true
  readonly skipCompletedJobs?: boolean
}

export function addSkipFlags(command: Command, prefix = ''): Command {
  return command
    .option('--skip-completed-jobs', `${prefix}do not repeat the jobs that had completed before the backup (default)`)
    .option('--no-skip-completed-jobs', `${prefix}run those jobs and the pre-deploy commands again, because their data is lost`)
}

export function addRestoreFlags(command: Command): Command {
  command
    .option(
      '--restore <url>',
      'restore the cluster from an off-site backup (disaster recovery); reads the passphrase from SKEIN_PASSPHRASE or stdin',
    )
    .addOption(new Option('--run <name>', 'with --restore: the backup to restore (default: the newest complete one)'))
    .addOption(
      new Option('--rehearse', 'with --restore: run a test restore, with services, schedules, ACME and the webhook paused'),
    )
  return addSkipFlags(command, 'with --restore: ')
}

/** Undefined without `--restore`. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function targetOf(deps: CliDeps, { restore: url, run, rehearse, skipCompletedJobs }: RestoreFlags) {
  if (url === undefined && (run ?? rehearse ?? skipCompletedJobs) !== undefined)
    throw invalidOption('restore', 'name the target with --restore URL', url)
  return url === undefined ? undefined : targetAt(deps, url)
}

export function targetAt({ env }: CliDeps, url: string): BackupTarget {
  return { url, s3: s3From(env) }
}
