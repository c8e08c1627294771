/**
 * The `skein volume` commands that move, snapshot, restore, export and import data. The API calls a snapshot a `copy`, and a
 * move, snapshot or restore in progress a "transfer". A volume or host directory is "bound" to the node that has its data. A
 * "retired" volume is an anonymous volume, or an image's VOLUME, that is no longer used but can still be restored.
 */

import { open } from 'node:fs/promises'
import { resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { isSkeinError, messageOf } from '../../../../base/errors.js'
import { formatMemory } from '../../../../base/text/size-text.js'
import { undoHint } from '../../../../model/data/restore.js'
import { pauseText } from '../../../../model/data/restore-point.js'
import { ageText } from '../../../../model/data/transfer.js'
import { bindCommand, isRelative, matchesSourceName } from '../../../../model/data/volume.js'
import { invalidOption } from '../../../../model/options.js'
import { withNamespaceFlag } from '../../../../model/tenants/namespace-flag.js'
import type { SpareCopy, TransferCall, VolumeTransfer } from '../../../../protocol/contract/data/transfers.js'
import type { Volumes } from '../../../../protocol/contract/data/volumes.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { passphraseOf } from '../../passphrase.js'
import { rejectTerminal, writeBytes } from '../../print/byte-output.js'
import type { Column } from '../../print/print.js'
import { amountText, TransferProgress } from '../../print/transfer-progress.js'
import type { CliSession } from '../../session.js'
import { removeEach } from '../remove-each.js'
import { targetAt } from './restore-flags.js'
import { withVolumeName } from './volume-name.js'

export function addTransferCommands(volume: Command, withSession: WithSession): void {
  const add = (usage: string, description: string, parent = volume): Command =>
    addSharedOptions(parent.command(usage).description(description))
  const detach = ['-d, --detach', 'exit immediately instead of waiting for completion'] as const
  const to = ['--to <node>', 'destination node'] as const
  const force = ['-f, --force', 'overwrite intact data; the old data is retained for a day if disk space allows'] as const
  add('move <volume>', 'move a volume or bound directory, and the tasks that use it, to another node')
    .option(...to)
    .addOption(new Option('--cancel', 'cancel the move, snapshot or restore in progress').conflicts(['to', 'back']))
    .addOption(new Option('--back', 'switch back to the data that a move retained on the source node').conflicts('to'))
    .option('--force', 'move even if a task also writes to a path of its host, which stays behind')
    .option(...detach)
    .action(withSession(withVolumeName(move)))
  add('transfers', 'list volume moves, snapshot transfers and restores')
    .alias('moves')
    .addOption(allNamespacesOption())
    .action(withSession(transfers))
  const snapshot = volume.command('snapshot').description('manage volume snapshots; a snapshot is a full copy of the data')
  add('create <volume>', 'create a snapshot (a full copy) of a volume on another node', snapshot)
    .option(...to)
    .option('--pin', 'keep the snapshot until you unpin or remove it; otherwise retention deletes it')
    .option(...detach)
    .action(withSession(withVolumeName(copy)))
  add('ls [volume]', 'list snapshots and data retained by moves and restores, newest first', snapshot)
    .option('--retired', "list the retired volumes of images' VOLUMEs and anonymous volumes instead")
    .addOption(allNamespacesOption())
    .action(withSession(withVolumeName(copies)))
  add('rm <snapshot...>', 'remove snapshots by ID', snapshot).action(withSession(discard))
  add('pin <snapshot>', 'keep a snapshot until you unpin or remove it', snapshot).action(withSession(pin))
  add('unpin <snapshot>', 'let retention delete a pinned snapshot', snapshot).action(withSession(unpin))
  add('restore <volume>', 'restore a volume from a snapshot or an off-site backup, and start its tasks')
    .addOption(
      new Option('--from <url>', 'off-site backup location; reads the passphrase from SKEIN_PASSPHRASE or stdin').conflicts([
        'copy',
        'all',
      ]),
    )
    .option('--run <name>', 'with --from: the backup to restore (default: the newest that includes the volume)')
    .addOption(new Option('--as <name>', 'with --from: restore into a new volume, and leave this one running').conflicts('force'))
    .option('--copy <id>', 'snapshot or retired volume to restore (default: the newest snapshot)')
    .option('--all', 'also restore the other volumes in the snapshot, even if they are intact')
    .option(...to)
    .option(...force)
    .option(...detach)
    .action(withSession(withVolumeName(restore)))
  add('export <volume> [file]', 'export a volume as a tar archive to stdout or a file')
    .option('-o, --output <file>', 'output file, instead of the argument')
    .option('--copy <id>', 'export the snapshot or retired volume with this ID, or `newest`')
    .addOption(new Option('--live', 'export while tasks are writing, without taking a snapshot first').conflicts('copy'))
    .action(withSession(withVolumeName(exportArchive)))
  add('import <volume> [file]', 'import a tar archive into a volume from stdin or a file')
    .option(...to)
    .option(...force)
    .option('--outside-links', 'allow symbolic links that point outside the archive')
    .option('-d, --detach', 'exit as soon as the upload finishes')
    .action(withSession(withVolumeName(importArchive)))
}

interface Flags {
  readonly to?: string
  readonly copy?: string
  readonly from?: string
  readonly run?: string
  readonly as?: string
  readonly output?: string
  readonly detach?: boolean
  readonly pin?: boolean
  readonly cancel?: boolean
  readonly back?: boolean
  readonly force?: boolean
  readonly all?: boolean
  readonly live?: boolean
  readonly outsideLinks?: boolean
}

/** By kind of transfer. A `return` is `move --back`. */
const doneLabels = { move: 'moved to', return: 'back on', restore: 'restored on', copy: 'snapshot created on' } as const

/** Starts a transfer, shows its progress unless detached, and prints the result with any follow-up hints. */
async function follow(
  session: CliSession,
  { detach }: Flags,
  begin: (volumes: Volumes, o: TransferCall, progress: TransferProgress) => Promise<VolumeTransfer>,
) {
  const { volumes } = await session.cluster()
  const wait = async (): Promise<VolumeTransfer> => {
    using progress = new TransferProgress(session)
    const last = await begin(volumes, { ...session.call, wait: detach !== true, onProgress: progress.onProgress }, progress)
    last.warnings?.forEach(progress.onWarning)
    return last
  }
  const transfer = await wait()
  const { id, kind, to, phase, totalBytes } = transfer
  const names = transfer.volumes.join(', ')
  const done = `✔ ${names}: ${doneLabels[kind]} ${to}${totalBytes > 0 ? `, ${formatMemory(totalBytes)}` : ''}${kind === 'copy' ? `, as ${id}` : ''}`
  session.output.value(
    transfer,
    phase === 'done' ? done : `the ${kind === 'copy' ? 'snapshot' : kind} of ${names} to ${to} is ${phase}`,
    id,
  )
  if (transfer.pausedMs && !session.output.options.quiet)
    session.output.print(`its tasks were paused for ${pauseText(transfer.pausedMs)}`)
  if (kind === 'restore') printRestoreResult(session, transfer)
  if (kind === 'copy' && !session.output.options.quiet) printRetention(session, transfer)
  if (kind !== 'copy' && phase === 'done') {
    const { items } = await volumes.copies(session.call)
    // `replaced` is old data that stays on its node after a restore, or after a directory has moved.
    const retained = items.filter(
      (each) => each.kind === 'replaced' && each.volumes.some((name) => transfer.volumes.includes(name)),
    )
    printRetainedCopies(session, retained)
    // Only directories need this hint. A moved volume's original is deleted, so a cluster restored from an older backup would
    // wait for it, but it would use an outdated directory.
    if (kind === 'move' && transfer.volumes.some((name) => name.startsWith('/')))
      session.output.print(
        `if you use skein backup FILE, repeat it: an earlier file restores the outdated directory on ${transfer.from}`,
      )
    const left = kind === 'restore' ? retained.find((each) => each.id === id) : undefined
    const binds = left?.volumes.map((name) => `\`${bindCommand(name, left.nodeName)}\``)
    if (binds !== undefined) session.output.print(`to undo this, stop its services and run ${binds.join(' and ')}`)
  }
  return exitCodes.done
}

/**
 * Prints what else the user should know after a restore. `leg` is its current step, which is `revert` while a cancelled restore
 * puts the old data back. `undo` is the saved copy of the overwritten data.
 */
function printRestoreResult({ output }: CliSession, { leg, reason, undo, untouched }: VolumeTransfer): void {
  if (reason !== '') output.print(reason)
  if (leg === 'revert')
    output.print('the earlier data will be put back; to abandon that and restore on another node, cancel again')
  else if (undo !== undefined) output.print(undoHint(undo))
  if (untouched !== undefined) output.print(`not changed: ${untouched.join(', ')}; --all restores every volume in the snapshot`)
}

function printRetention({ output, deps }: CliSession, { id, namespace, phase, retention }: VolumeTransfer): void {
  if (retention === undefined) return
  const { keep, expiresAt, displaces } = retention
  const when = expiresAt ? `, in about ${ageText(expiresAt.getTime() - deps.clock.wallMs())}` : ''
  const command = withNamespaceFlag(`skein volume snapshot pin ${id}`, namespace)
  output.print(`retention deletes it after ${keep} newer snapshot${keep === 1 ? '' : 's'}${when}; to keep it, run ${command}`)
  if (displaces.length > 0)
    output.print(`retention ${phase === 'done' ? 'has deleted' : 'will delete'} the older snapshot ${displaces.join(', ')}`)
}

/** Names the data copies that stay until an operator deletes them. */
export function printRetainedCopies({ output }: CliSession, copies: readonly SpareCopy[]): void {
  for (const { id, namespace, kind, nodeName, volumes } of copies) {
    const what = `${kind === 'copy' ? 'a snapshot' : 'the old data'} of ${volumes.join(', ')}`
    output.print(
      `${nodeName} keeps ${what}; delete it with skein volume snapshot rm ${id}${namespace ? ` --namespace ${namespace}` : ''}`,
    )
  }
}

function move(session: CliSession, name: string, flags: Flags): Promise<ExitCode> {
  const { to = '', cancel, back } = flags
  if (cancel) return follow(session, flags, (volumes) => volumes.cancel(name, session.call))
  if (to === '' && !back) throw invalidOption('to', 'name the node with --to NODE', undefined)
  return follow(session, flags, (volumes, o) =>
    back ? volumes.moveBack(name, o) : volumes.move(name, to, { ...o, ...(flags.force && { force: true }) }),
  )
}

function copy(session: CliSession, name: string, flags: Flags): Promise<ExitCode> {
  return follow(session, flags, (volumes, o) => volumes.copy(name, { ...o, ...(flags.to && { to: flags.to }), pin: flags.pin }))
}

async function pin(session: CliSession, id: string): Promise<ExitCode> {
  await (await session.cluster()).volumes.pin(id, session.call)
  session.output.value({ id, isPinned: true }, `✔ ${id} is pinned: retention never deletes it`, id)
  return exitCodes.done
}

async function unpin(session: CliSession, id: string): Promise<ExitCode> {
  await (await session.cluster()).volumes.unpin(id, session.call)
  session.output.value({ id, isPinned: false }, `✔ ${id} is unpinned: the next snapshot may delete it`, id)
  return exitCodes.done
}

async function restore(session: CliSession, name: string, flags: Flags): Promise<ExitCode> {
  const { to, copy, all, from: url, run, as, force = false } = flags
  if (url === undefined && (run ?? as) !== undefined)
    throw invalidOption('from', 'specify the backup location with --from URL', url)
  if (url !== undefined) {
    const source = { ...targetAt(session.deps, url), run, passphrase: await passphraseOf(session) }
    const { rebuild } = await session.cluster()
    const restoreAs = (volume: string) =>
      follow(session, flags, (_volumes, o, { onBytes, onWarning }) =>
        rebuild.restoreVolume(volume, source, { ...o, as, to, force, onBytes, onWarning }),
      )
    return await restoreAs(name).catch((error: unknown) => {
      // Retry with the absolute path. The cluster cannot resolve a relative one for project files, or for directories that it no
      // longer tracks.
      if (!isRelative(name) || !isSkeinError(error, 'ERR_SKEIN_NOT_FOUND') || error.detail.ref !== name) throw error
      return restoreAs(resolve(session.deps.cwd, name))
    })
  }
  return await follow(session, flags, (volumes, o) =>
    volumes.restore(name, { ...o, ...(to && { to }), ...(copy && { copy }), ...(all && { all }), force }),
  )
}

async function importArchive(
  session: CliSession,
  name: string,
  file: string | undefined,
  { to, force = false, outsideLinks = false, detach }: Flags,
) {
  const { deps } = session
  const isStdin = file === undefined || file === '-'
  if (isStdin && deps.isTyped) throw invalidOption('file', 'pipe a tar archive to this command, or name a file', undefined)
  const unreadable = (error: unknown) =>
    Promise.reject(invalidOption('file', `${file} cannot be read: ${messageOf(error)}`, file))
  const handle = isStdin ? undefined : await open(resolve(deps.cwd, file)).catch(unreadable)
  const input = isStdin ? deps.openInput?.('plain') : undefined
  const archive =
    handle?.createReadStream({ highWaterMark: 1024 * 1024 }) ?? (input?.items as AsyncIterable<Uint8Array> | undefined) ?? []
  try {
    if ((await handle?.stat())?.isDirectory()) await unreadable(`it is a directory; pipe \`tar -C ${file} -c .\` to this command`)
    return await follow(session, {}, (volumes, _o, { onProgress, onBytes, onWarning }) =>
      volumes.import(name, archive, {
        ...session.call,
        ...(to && { to }),
        ...(detach && { wait: false }),
        force,
        outsideLinks,
        onProgress,
        onBytes,
        onWarning,
      }),
    )
  } finally {
    input?.close()
    await handle?.close()
  }
}

async function exportArchive(
  session: CliSession,
  name: string,
  input: string | undefined,
  { output = input ?? '-', copy, live = false }: Flags,
) {
  const { deps, signal } = session
  if (output === '-') rejectTerminal(deps, 'archive')
  const { volumes } = await session.cluster()
  const file = resolve(deps.cwd, output)
  let sizeBytes = 0
  {
    using progress = new TransferProgress(session)
    const { onProgress, onBytes, onWarning } = progress
    const o = { signal, live, ...(copy && { copy }), onProgress, onBytes, onWarning }
    if (output !== '-') sizeBytes = await volumes.exportFile(name, file, o)
    else await writeBytes(deps, volumes.export(name, o))
  }
  if (output !== '-') session.output.value({ file, sizeBytes }, `✔ ${file}: ${formatMemory(sizeBytes)}`, file)
  return exitCodes.done
}

async function transfers(session: CliSession): Promise<ExitCode> {
  const columns: readonly Column<VolumeTransfer>[] = [
    { head: 'VOLUMES', text: ({ volumes }) => volumes.join(', ') },
    { head: 'KIND', text: ({ kind }) => kind },
    { head: 'FROM', text: ({ from }) => from },
    { head: 'TO', text: ({ to }) => to },
    { head: 'PHASE', text: ({ phase }) => phase },
    { head: 'COPIED', text: ({ copiedBytes, totalBytes }) => amountText(copiedBytes, totalBytes).trim() },
    { head: 'WHY', text: ({ reason }) => reason },
  ]
  session.output.list(await (await session.cluster()).volumes.transfers(session.call), columns, ({ id }) => id)
  return exitCodes.done
}

async function copies(
  session: CliSession,
  name: string | undefined,
  { retired }: { readonly retired?: boolean },
): Promise<ExitCode> {
  const columns: readonly Column<SpareCopy>[] = [
    { head: 'ID', text: ({ id }) => id },
    { head: 'KIND', text: ({ kind, isRetired }) => (isRetired ? 'retired' : kind) },
    { head: 'NODE', text: ({ nodeName }) => nodeName },
    { head: 'AGE', text: ({ takenAt }) => ageText(session.deps.clock.wallMs() - takenAt.getTime()) },
    { head: 'SIZE', text: ({ sizeBytes }) => formatMemory(sizeBytes) },
    { head: 'VOLUMES', text: ({ volumes }) => volumes.join(', ') },
    {
      head: 'EXPIRES',
      text: ({ expiresAt, isPinned }) =>
        expiresAt ? `in ${ageText(expiresAt.getTime() - session.deps.clock.wallMs())}` : isPinned ? 'never (pinned)' : '',
    },
  ]
  const all = await (await session.cluster()).volumes.copies({ ...session.call, retired })
  const items = all.items.filter(
    ({ volumes }) => name === undefined || volumes.some((each) => each === name || matchesSourceName(each, name)),
  )
  session.output.list({ ...all, items }, columns, ({ id }) => id)
  return exitCodes.done
}

async function discard(session: CliSession, ids: readonly string[]): Promise<ExitCode> {
  const { volumes } = await session.cluster()
  return removeEach(session, ids, (id) => volumes.discard(id, session.call))
}
