/**
 * Disaster recovery on this machine, for `skein up --restore`. It bootstraps a new cluster's data directory from an off-site
 * backup (a "run") before the peer starts, and restores the volumes once it is running.
 */

import { isSkeinError, messageOf } from '../../../../base/errors.js'
import { pause } from '../../../../base/pause.js'
import { escapeControls } from '../../../../base/text/escape-controls.js'
import { invalidOption } from '../../../../model/options.js'
import { takeUntil } from '../../../../peer/offline/restore.js'
import type { RunRestoreHeader } from '../../../../peer/offline/restore-marker.js'
import { bootstrapFromOffsiteBackup, isAlreadyRestored, restoreRun } from '../../../../peer/offline/restore-run.js'
import type { CliDeps, PeerHandle } from '../../deps.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { lineOfStdin } from '../../passphrase.js'
import { type CliSession, passphraseIn } from '../../session.js'
import { restoredClusterLines, stdinOf } from './backup.js'
import { cautionOf, rebuildPrinter } from './rebuild.js'
import type { RestoreFlags } from './restore-flags.js'

interface Flags extends RestoreFlags {
  readonly name?: string
  readonly restoreNodes?: number
}

/** The retry delay after a failure of the cluster or the backup storage, such as an election or an outage. */
const retryDelayMs = 10_000

/** Resolves with the work that follows the peer's start. That work never rejects, because the peer has to go on serving. */
export async function prepareRebuild(
  deps: CliDeps,
  target: { readonly url: string },
  { dir, join, signal }: { readonly dir: string; readonly join?: unknown; readonly signal?: AbortSignal | undefined },
  { name, run, rehearse, skipCompletedJobs, restoreNodes: nodes }: Flags,
): Promise<(peer: PeerHandle, ended: AbortSignal) => Promise<void>> {
  if (join !== undefined)
    throw invalidOption('restore', 'it bootstraps a new cluster, so omit it on a node that joins one', target.url)
  const print = (line: string): void => deps.stderr.write(`${escapeControls(line)}\n`)
  // Read the passphrase only when it is needed. A systemd unit that still has --restore must start without it once the data is
  // restored.
  let pending: Promise<string> | undefined
  const passphrase = async (): Promise<string> => {
    pending ??= lineOfStdin(deps, 'set SKEIN_PASSPHRASE, or give it on stdin')
    return await pending
  }
  const sourceOf = async () => ({ ...target, passphrase: passphraseIn(deps) ?? (await passphrase()) })
  const isRehearsal = rehearse === true
  if (!(await isAlreadyRestored(dir, { url: target.url, run, isRehearsal, skipCompletedJobs }))) {
    print(cautionOf(isRehearsal))
    const onWarning = (text: string): void => print(`warning: ${text}`)
    const restored = await restoreRun({ ...(await sourceOf()), run, dir, name, rehearse, skipCompletedJobs, onWarning, signal })
    for (const line of restored === undefined ? [] : restoredClusterLines(restored)) print(line)
    if (passphraseIn(deps) !== undefined) print("SKEIN_PASSPHRASE also encrypts this peer's keys, so each later start needs it")
  }
  return async (peer, ended) => {
    for (let lastPrinted = ''; !ended.aborted; await pause(deps.clock, retryDelayMs, ended)) {
      try {
        // `waiting` counts the volumes and stacks that are not restored yet. If there are none, the passphrase is not needed.
        const source = (await peer.rebuild.status({ signal: ended }))?.waiting ? await sourceOf() : { ...target, passphrase: '' }
        await peer.rebuild.restoreVolumes({
          ...source,
          nodes,
          wait: true,
          signal: ended,
          onProgress: rebuildPrinter(deps, print),
        })
        return print(`✔ restored all data from ${target.url}`)
      } catch (error) {
        if (!ended.aborted && messageOf(error) !== lastPrinted) print(`the data is not restored yet: ${messageOf(error)}`)
        lastPrinted = messageOf(error)
        // A retry cannot fix a wrong passphrase (ERR_SKEIN_LOCKED) or an invalid option.
        if (isSkeinError(error, 'ERR_SKEIN_LOCKED') || isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION')) return
      }
    }
  }
}

/**
 * The server's side of `skein server add --restore`. Bootstraps the data directory from stdin, which carries a JSON header line
 * and then the backup's cluster state.
 */
export async function bootstrapFromStdin(
  { deps }: CliSession,
  location: { readonly dir: string; readonly name: string },
): Promise<ExitCode> {
  const input = stdinOf(deps)
  const start = await takeUntil(input, (bytes) => bytes.includes('\n'))
  if (!start.includes('\n')) throw invalidOption('file', 'only skein server add --restore runs this command', undefined)
  const { url, key, facts, skipCompletedJobs } = JSON.parse(start.toString('utf8', 0, start.indexOf('\n'))) as RunRestoreHeader
  async function* state(): AsyncGenerator<Uint8Array> {
    yield start.subarray(start.indexOf('\n') + 1)
    yield* input
  }
  const bootstrapOptions = {
    dir: location.dir,
    name: location.name,
    url,
    facts,
    skipCompletedJobs,
    key: Buffer.from(key, 'base64'),
  }
  if (await isAlreadyRestored(location.dir, { url, ...facts, skipCompletedJobs })) return exitCodes.done
  for (const text of (await bootstrapFromOffsiteBackup(state(), bootstrapOptions)).warnings ?? [])
    deps.stdout.write(`${escapeControls(text)}\n`)
  return exitCodes.done
}
