/** `skein backups files` and `skein backups get`: list and fetch the files of an off-site backup, without a cluster. */
import { stat } from 'node:fs/promises'
import { join, posix, resolve } from 'node:path'
import { formatMemory } from '../../../../base/text/size-text.js'
import { namedSourceOf } from '../../../../model/data/volume.js'
import { namespaceOf, qualifiedName } from '../../../../model/tenants/namespace.js'
import type { BackupFile, BackupVolume } from '../../../../protocol/contract/data/backup-files.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { passphraseOf } from '../../passphrase.js'
import { writeBytes } from '../../print/byte-output.js'
import type { Column } from '../../print/print.js'
import type { CliSession } from '../../session.js'
import { targetAt } from './restore-flags.js'

interface Flags {
  readonly run?: string
  readonly namespace?: string
  readonly output?: string
  readonly force?: true
}

const typeLetters = { file: '-', 'hard-link': 'h', directory: 'd', link: 'l', pipe: 'p' } as const

async function open(session: CliSession, url: string, { run }: Flags) {
  const { openBackup } = await import('../../../../features/rebuild/open-backup.js')
  const { deps, signal, output } = session
  const onWarning = (text: string): void => output.warn(text)
  return await openBackup({ ...targetAt(deps, url), passphrase: await passphraseOf(session), run, signal, onWarning })
}

export async function listFiles(
  session: CliSession,
  url: string,
  volume: string | undefined,
  path: string | undefined,
  flags: Flags,
): Promise<ExitCode> {
  const { output } = session
  const { namespace } = flags
  const backup = await open(session, url, flags)
  if (volume === undefined) {
    const columns: readonly Column<BackupVolume>[] = [
      { head: 'VOLUME', text: ({ name }) => name },
      { head: 'NAMESPACE', text: namespaceOf },
      { head: 'SIZE', text: ({ sizeBytes }) => formatMemory(sizeBytes) },
    ]
    const items = backup.volumes.filter((each) => namespace === undefined || namespaceOf(each) === namespace)
    output.list({ items, version: 0, stale: false }, columns, (each) => qualifiedName(each, each.name))
    return exitCodes.done
  }
  // A volume may have millions of files, so each is printed as it is read.
  for await (const file of backup.list({ volume, namespace, path })) {
    output.line(file, output.options.quiet ? oneLine(file.path) : lineOf(file))
    await output.ready()
  }
  return exitCodes.done
}

function lineOf({ type, mode, uid, gid, sizeBytes, modifiedAt, path, link }: BackupFile): string {
  const rights = [...'rwxrwxrwx'].map((letter, at) => (mode & (0o400 >> at) ? letter : '-')).join('')
  const time = (modifiedAt.toJSON() ?? '').replace(/\.\d+Z$/, 'Z')
  const name = oneLine(path) + (link === undefined ? '' : ` -> ${oneLine(link)}`)
  return `${typeLetters[type]}${rights}  ${`${uid}:${gid}`.padEnd(11)}  ${formatMemory(sizeBytes).padStart(9)}  ${time}  ${name}`
}

function oneLine(name: string): string {
  return /\p{Cc}/u.test(name) ? JSON.stringify(name) : name
}

export async function getFiles(
  session: CliSession,
  url: string,
  volume: string,
  path: string | undefined,
  flags: Flags,
): Promise<ExitCode> {
  const { deps, output } = session
  const { namespace, output: to = '.', force = false } = flags
  const [backup, at] = [await open(session, url, flags), { volume, namespace, path }]
  if (to === '-') {
    await writeBytes(deps, backup.read(at))
    return exitCodes.done
  }
  // As with cp, an existing folder gets the file or folder under its own name.
  const given = resolve(deps.cwd, to)
  const isFolder = (await stat(given).catch(() => undefined))?.isDirectory() === true
  const name = posix.basename(posix.join('/', namedSourceOf(volume), path ?? ''))
  const fetched = await backup.fetch(at, isFolder ? join(given, name) : given, { overwrite: force })
  const { target, files, sizeBytes, warnings } = fetched
  for (const text of warnings) output.warn(text)
  const text = `✔ ${target}: ${files} file${files === 1 ? '' : 's'}, ${formatMemory(sizeBytes)}, from the backup ${backup.name}`
  output.value(fetched, text, target)
  return exitCodes.done
}
