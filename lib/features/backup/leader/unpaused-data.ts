/**
 * Reads a volume for an off-site backup without pausing its tasks or taking a temporary snapshot. In the backup mode `live`, the
 * files are archived while in use. In the mode `command`, the output of a command in the task, such as a database dump, is
 * stored.
 *
 * Runs on the leader. A volume is identified by its binding, the record of which node has its data.
 */

import { randomUUID } from 'node:crypto'
import { posix } from 'node:path'
import { isSkeinError, messageOf } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { sha256Hex } from '../../../base/values/sha256.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import { type BackupModeChoice, commandTasksOf } from '../../../control/orchestrator/volumes/backup-modes.js'
import { refOf } from '../../../control/orchestrator/volumes/plan-copies.js'
import { tasksToPrepare } from '../../../control/orchestrator/volumes/schedules.js'
import { defaultCommandTimeoutMs, tenantSilenceMs } from '../../../model/data/backup-mode.js'
import { isCopyPath } from '../../../model/data/files.js'
import { sourceOf } from '../../../model/data/volume.js'
import type { Node } from '../../../model/nodes/node.js'
import { taskId } from '../../../model/tasks/task.js'
import { withoutScopes } from '../../../model/tenants/scope.js'
import type { GroupItem } from '../../../protocol/contract/data/off-site.js'
import type { BulkTransport } from '../../../protocol/contract/peers/bulk.js'
import { quotaOf } from '../../../protocol/store/resources/namespace/quotas.js'
import { changesIn, PermanentMirrorError } from '../../../runtime/files/mirror/changes.js'
import { rootName } from '../../../runtime/files/sent-archive.js'
import { dataIntegrityProblem, inspectTimeoutMs, senderOf, transferError } from '../../volumes/transfers/begin.js'
import { exportFrames } from '../../volumes/transfers/export.js'
import { PermanentError, runBefore } from '../../volumes/transfers/passes.js'
import { type ArchiveListener, directoriesTo, storedArchive, storedFile, type VolumeDirectory } from '../command-archive.js'
import { throwIfAborted } from '../off-site/target.js'
import { atMost, commandOutput, rereadError } from './command-output.js'
import { pipefailAdvice, pipefailCheck } from './script-risks.js'

const pollMs = 500
/** Exits with 0 if the path exists, with 3 if it does not, and with 4 if the task's user may not look there. */
const findPathScript = `[ ! -e "$1" ] || exit 0; up=$1; until [ -e "$up/" ]; do up=\${up%/*}; done; [ -x "$up/" ] && exit 3; exit 4`

/** The warnings collected while a volume is read. */
interface ArchiveWarnings {
  readonly omissions: string[]
  /** Why a restore would put the archive's database in the wrong directory. */
  misfit?: string
}

export class UnpausedData {
  readonly #deps: FeatureDeps & { readonly bulk: BulkTransport }
  /** The volumes whose backup command is running. Two commands for one volume would share their temporary files. */
  readonly #running = new Set<string>()

  constructor(deps: FeatureDeps & { readonly bulk: BulkTransport }) {
    this.#deps = deps
  }

  /**
   * Yields the volume's archive as `data` items, followed by one `archived` item.
   * @throws {SkeinError} ERR_SKEIN_BUSY if another attempt may succeed
   */
  async *read(binding: string, choice: BackupModeChoice, signal: AbortSignal): AsyncGenerator<GroupItem> {
    const node = senderOf(this.#deps.store.view(), binding)
    const { mode } = choice.setting
    const warnings: ArchiveWarnings = { omissions: [] }
    const { omissions } = warnings
    const chunks =
      mode === 'live'
        ? this.#readLive(binding, node, omissions, signal)
        : this.#runCommandExclusively(choice, node, warnings, signal)
    for await (const bytes of chunks) yield { type: 'data', bytes }
    if (warnings.misfit === undefined) return yield { type: 'archived', binding, omissions }
    // The client keeps the archive, and the error makes the backup incomplete.
    yield { type: 'archived', binding, omissions: [...omissions, warnings.misfit], isMisplaced: true }
    throw transferError(warnings.misfit)
  }

  async *#readLive(name: string, node: Node, omissions: string[], signal: AbortSignal): AsyncGenerator<Uint8Array> {
    try {
      // Run the services' `before` hooks first.
      for (const task of tasksToPrepare(this.#deps.store.view(), { names: [name] }, 'any'))
        await runBefore(this.#deps, { task, from: refOf(node) }, 'backup', signal)
      for await (const change of changesIn(exportFrames(this.#deps, { name, dataCopy: undefined, live: true }, signal))) {
        if (change.type === 'data') yield change.bytes
        if (change.type !== 'warning') continue
        if (change.isOfDatabase) throw new PermanentError(`${change.text}; use the backup mode command or pause`)
        omissions.push(change.text)
      }
    } catch (error) {
      throw (error instanceof PermanentError ? transferError : rereadError)(withoutScopes(messageOf(error)))
    }
  }

  async *#runCommandExclusively(
    choice: BackupModeChoice,
    node: Node,
    warnings: ArchiveWarnings,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array> {
    const { clock } = this.#deps
    const { binding, setting } = choice
    const untilMs = clock.now() + (setting.timeoutMs ?? defaultCommandTimeoutMs)
    while (this.#running.has(binding)) {
      if (clock.now() > untilMs) throw transferError('its backup command is still running for another backup')
      await pause(clock, pollMs, signal)
      throwIfAborted(signal)
    }
    this.#running.add(binding)
    try {
      yield* this.#runCommand(choice, node, warnings, signal)
    } finally {
      this.#running.delete(binding)
    }
  }

  async *#runCommand(
    choice: BackupModeChoice,
    node: Node,
    warnings: ArchiveWarnings,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array> {
    const { store, clock, callTask } = this.#deps
    const { binding, service, setting } = choice
    const { command = [], file, timeoutMs = defaultCommandTimeoutMs } = setting
    const running = (): readonly string[] =>
      commandTasksOf(store.view(), choice)
        .filter((each) => each.node === node.id && each.observed === 'running' && each.desired === 'running')
        .map(taskId)
    const [task] = running()
    if (task === undefined || callTask === undefined)
      throw rereadError(`${service.spec.name} has no running task for its backup command`)
    const { directories, diskBytes } = await this.#inspect(choice, node, signal)
    // A dump can be larger than the data, and a base backup includes its log.
    const quotaBytes = 2 * (quotaOf(store.view(), service.namespace, 'volumeBytes') ?? Number.POSITIVE_INFINITY)
    const limit = quotaBytes < diskBytes ? "twice the namespace's quota volumeBytes" : "the size of the volume's disk"
    const limited = (chunks: AsyncIterable<Uint8Array>) => atMost(Math.min(quotaBytes, diskBytes), limit, chunks)
    const backupKey = sha256Hex(binding).slice(0, 16)
    const env = { SKEIN_BACKUP_DIR: posix.resolve('/', setting.target, setting.path ?? '') }
    const request = { type: 'exec', id: randomUUID(), command, hasInput: false, backupKey, env } as const
    const silenceMs = service.namespace === undefined ? timeoutMs : tenantSilenceMs
    const output = limited(
      commandOutput(clock, timeoutMs, (over) => callTask(node.id, task, request, AbortSignal.any([signal, over])), silenceMs),
    )
    // The path in the container to which a file that identifies a database would be restored, if the archive has one.
    let marker: string | undefined
    const listener: ArchiveListener = {
      onWarning: (text) => warnings.omissions.push(text),
      onMarker(path) {
        marker = posix.resolve('/', setting.target, path)
      },
    }
    try {
      if (file !== undefined) yield* storedFile(output, file, directories[0] as VolumeDirectory, clock.wallMs())
      // The holes of a sparse file are stored as zeros, so the result needs the limit too.
      else yield* limited(storedArchive(output, directories, clock.wallMs(), listener))
    } catch (error) {
      if (!running().includes(task)) throw rereadError('the task was stopped during its backup command')
      if (!(error instanceof PermanentMirrorError) && !isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) throw error
      throw transferError(
        `the output of its backup command cannot be restored: ${error.message}; print an uncompressed tar archive, or set file`,
      )
    }
    // The archive is complete, so a failed check must not fail the backup.
    await this.#checkPipefail(choice, node, task, warnings, signal).catch(() => undefined)
    const found = marker === undefined ? 'present' : await this.#find(node, task, marker, signal)
    if (found === 'hidden')
      warnings.omissions.push(
        `the user of ${service.spec.name} cannot see ${marker}, so check with a test restore that its archive belongs there`,
      )
    if (found === 'missing')
      warnings.misfit = `the archive of its backup command would be restored as ${marker}, but the task keeps its database elsewhere; set path to the database's directory within ${setting.target}`
  }

  /** Nobody reads the warnings of a scheduled backup, so the finding is also recorded for the list of problems. */
  async #checkPipefail(
    choice: BackupModeChoice,
    node: Node,
    task: string,
    warnings: ArchiveWarnings,
    signal: AbortSignal,
  ): Promise<void> {
    const { store } = this.#deps
    const { binding, service, setting } = choice
    const check = pipefailCheck(setting.command ?? [])
    const isLacking = check !== undefined && (await this.#exitCodeOf(check, node, task, signal)) === 3
    if (isLacking)
      warnings.omissions.push(
        `the backup script of ${service.spec.name} runs without pipefail, so a dump that fails within its pipeline counts as complete; ${pipefailAdvice}`,
      )
    const view = store.view()
    const { withoutPipefail: recorded = [] } = view.backupHistory()
    if (recorded.includes(binding) === isLacking) return
    const others = recorded.filter((name) => name !== binding && view.volume(name) !== undefined)
    const withoutPipefail = isLacking ? [...others, binding] : others
    await store.submit([{ op: 'backups.record', history: { withoutPipefail } }], { by: 'leader', signal })
  }

  /** Checks whether a path exists. The check runs inside the task, because an image's VOLUME may cover a part of the volume. */
  async #find(node: Node, task: string, path: string, signal: AbortSignal): Promise<'present' | 'missing' | 'hidden'> {
    const failure = (reason: string) => rereadError(`the task could not be checked for ${path}: ${reason}`)
    const code = await this.#exitCodeOf(['/bin/sh', '-c', findPathScript, 'sh', path], node, task, signal).catch(
      (error: unknown) => {
        throw failure(withoutScopes(messageOf(error)))
      },
    )
    if (code === 0) return 'present'
    if (code === 3) return 'missing'
    if (code === 4) return 'hidden'
    throw failure('its shell has failed')
  }

  async #exitCodeOf(command: readonly string[], node: Node, task: string, signal: AbortSignal): Promise<number | undefined> {
    const { engines, callTask } = this.#deps
    const request = { type: 'exec', id: randomUUID(), command, hasInput: false } as const
    return await engines.within(inspectTimeoutMs, async (overdue) => {
      for await (const response of callTask?.(node.id, task, request, AbortSignal.any([signal, overdue])) ?? [])
        if (response.type === 'exit') return response.code
      return undefined
    })
  }

  /**
   * Checks the data on its node. Returns the owner and mode of each directory from the volume's root down to `setting.path`, and
   * the size of the disk.
   */
  async #inspect({ binding, setting }: BackupModeChoice, node: Node, signal: AbortSignal) {
    const paths = directoriesTo(setting.path)
    const places = paths.map((path) => ({
      source: sourceOf(binding),
      folder: isCopyPath(binding) ? posix.join(rootName, path) : path,
    }))
    const [fault, inspections] = await Promise.all([
      dataIntegrityProblem(this.#deps, [binding], node.id, false),
      this.#deps.engines.call(node.id, 'lookAtData', { places }, inspectTimeoutMs, signal),
    ]).catch((error: unknown) => Promise.reject(rereadError(withoutScopes(messageOf(error)))))
    if (fault !== undefined) throw transferError(fault)
    const directories = paths.map((path, at): VolumeDirectory => {
      const top = inspections[at]?.top
      if (top !== undefined && top.holds !== 'one-file') return { ...top, path }
      throw transferError(
        `${posix.join(setting.target, path)} is not a directory, so the output of its backup command cannot be restored there`,
      )
    })
    // Some network file systems report a size of 0.
    return { directories, diskBytes: inspections[0]?.diskBytes || Number.POSITIVE_INFINITY }
  }
}
