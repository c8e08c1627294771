/**
 * Restores one project path (a file or directory that a stack mounts from its project directory) from an off-site backup, or
 * "run". The client streams it to the stack's node, but only if it is missing there.
 */

import { isSkeinError, messageOf } from '../../base/errors.js'
import { type ClientCalls, callsOver } from '../../control/client/calls.js'
import { callerIn } from '../../control/client/namespaces.js'
import { warnerOf } from '../../model/call-warnings.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'
import { feedBytesMax, type ImportCall } from '../../protocol/contract/data/transfers.js'
import { framesOf } from '../../runtime/files/mirror/changes.js'
import { RemoteIndex } from '../../runtime/files/mirror/remote-index.js'
import { changesOfTar } from '../../runtime/files/tar-to-mirror.js'
import { type SavedFiles, savedPathsOf } from '../backup/off-site/manifest.js'
import type { OpenedBackup } from '../backup/off-site/read-run.js'

/** The timeout of each call. It is long because the last one waits for the node's disk. */
const stepMs = 600_000

interface FilesRestore {
  /** The node for a stack that has lost its own. */
  readonly to?: string | undefined
  /** The operator has named the path, so it is restored even if no task waits for it. */
  readonly isNamed: boolean
  readonly signal: AbortSignal | undefined
  warn?(text: string): void
}

/** Resolves with the name of the stack's node, and with whether anything was written there. */
export async function restoreFiles(
  calls: ClientCalls,
  run: OpenedBackup,
  files: SavedFiles,
  { to, isNamed, signal, warn }: FilesRestore,
): Promise<{ readonly node: string; readonly isWritten: boolean }> {
  const { stack, path } = files
  const { call } = callsOver(callerIn(namespaceOf(files), calls.caller), calls.clock, calls.warnings)
  const step = { deadlineMs: stepMs, signal }
  const { node, offset: first, warnings = [] } = await call('stacks.openFiles', { stack, path, isNamed, ...(to && { to }) }, step)
  for (const text of warnings) warn?.(text)
  // Without an offset, the node does not need the files.
  if (first === undefined) return { node, isWritten: false }
  // Symlinks that point outside are allowed, because they came from the node itself. With an empty index, nothing on the node is
  // removed.
  const rules = { isBackup: true, allowsOutsideLinks: true, destination: { isSent: false, mayBeFile: true } }
  const changes = changesOfTar(run.files(files, signal), new RemoteIndex(), rules)
  let offset = first
  for await (const frames of framesOf(changes, feedBytesMax * 0.8)) {
    for (let at = 0; at < frames.length; at += feedBytesMax)
      await call('stacks.feedFiles', { stack, path, offset: offset + at, data: frames.subarray(at, at + feedBytesMax) }, step)
    offset += frames.length
  }
  // Empty data marks the end.
  await call('stacks.feedFiles', { stack, path, offset, data: new Uint8Array() }, step)
  return { node, isWritten: true }
}

/**
 * Restores the paths that their stacks lack after the loss of a node. A failure is only a warning, so that volumes still return.
 * @param isWanted Selects among the backup's project files and Compose files.
 */
export async function restoreAwaited(
  calls: ClientCalls,
  run: OpenedBackup,
  isWanted: (files: SavedFiles) => boolean,
  { to, signal, onWarning }: ImportCall,
): Promise<void> {
  // The leader asks for a Compose file only while the node has none, so the first one decides for the others of its stack.
  const begun = new Set<string>()
  for (const files of savedPathsOf(run.manifest).filter(isWanted)) {
    const [stack, warn] = [qualifiedName(files, files.stack), warnerOf({ onWarning }, 'files')]
    try {
      const { isWritten } = await restoreFiles(calls, run, files, { to, isNamed: begun.has(stack), signal, warn })
      if (isWritten && run.manifest.composeFiles?.includes(files)) begun.add(stack)
    } catch (error) {
      // A volume may go into a cluster that lacks the stack.
      const isAbsent = isSkeinError(error, 'ERR_SKEIN_NOT_FOUND') && error.detail.kind === 'stack'
      if (!isAbsent) warnerOf({ onWarning }, 'backup')(`the project path ${files.path} is not restored: ${messageOf(error)}`)
    }
  }
}
