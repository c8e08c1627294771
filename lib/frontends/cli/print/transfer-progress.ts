/**
 * Shows the progress of volume transfers (moves, snapshots and restores) on stderr: one redrawn line on a terminal, otherwise a
 * line for each phase and every few seconds.
 */
import { formatMemory } from '../../../base/text/size-text.js'
import { undoHint } from '../../../model/data/restore.js'
import { isFinalPhase } from '../../../model/data/transfer.js'
import type { VolumeTransfer } from '../../../protocol/contract/data/transfers.js'
import type { CliSession } from '../session.js'
import { printable, truncateToWidth } from './print.js'

const everyMs = { terminal: 200, other: 5_000 }
/** What a restore over existing data is copying in each of its steps, which the API calls a `leg`. */
const stageLabels = {
  fetch: 'the new data',
  save: 'the current data, to keep it',
  write: 'the new data into place',
  revert: 'the earlier data back',
}

export class TransferProgress implements Disposable {
  readonly #session: CliSession
  /** By subject, the last text without its numbers. */
  readonly #printed = new Map<string, string>()
  readonly #warnings = new Set<string>()
  #printedAtMs = Number.NEGATIVE_INFINITY
  #isDrawn = false
  #unfinished: VolumeTransfer | undefined

  constructor(session: CliSession) {
    this.#session = session
  }

  readonly onProgress = (transfer: VolumeTransfer): void => {
    const { id, volumes, from, to, phase, reason, copiedBytes, totalBytes, leg } = transfer
    transfer.warnings?.forEach(this.onWarning)
    const what = leg && (phase === 'syncing' || (phase === 'copying' && leg !== 'write')) ? ` ${stageLabels[leg]}` : ''
    this.#unfinished = isFinalPhase(phase) ? undefined : transfer
    // `omissions` names what the transfer leaves out, such as ACLs. From the phase `starting` on, the data is on the new node.
    if (phase === 'starting' || phase === 'done') transfer.omissions?.forEach(this.onWarning)
    const amount = phase === 'copying' && totalBytes > 0 ? amountText(copiedBytes, totalBytes) : ''
    if (this.#unfinished !== undefined)
      this.#show(id, `${volumes.join(', ')}: ${from} → ${to}: ${phase}${what}${reason && ` (${reason})`}`, amount)
  }

  /** Shows each warning once, also with --quiet. */
  readonly onWarning = (text: string): void => {
    if (this.#warnings.has(text)) return
    this.#warnings.add(text)
    if (this.#isDrawn) this.#session.deps.stderr.write('\r\x1b[K')
    this.#session.output.warn(printable(text))
  }

  readonly onBytes = (doneBytes: number, totalBytes = 0): void => this.#show('', 'archive:', amountText(doneBytes, totalBytes))

  #show(subject: string, text: string, amount: string): void {
    const { deps, output } = this.#session
    const { stderr, clock } = deps
    const isNew = this.#printed.get(subject) !== text
    if (output.options.quiet || (!isNew && clock.now() - this.#printedAtMs < everyMs[stderr.isTTY ? 'terminal' : 'other'])) return
    this.#printed.set(subject, text)
    this.#printedAtMs = clock.now()
    this.#isDrawn = stderr.isTTY
    if (stderr.isTTY) stderr.write(`\r\x1b[K${truncateToWidth(printable(text + amount), (stderr.columns ?? 80) - 1)}`)
    else output.print(text + amount)
  }

  [Symbol.dispose](): void {
    const { deps, output, signal } = this.#session
    if (this.#isDrawn) deps.stderr.write('\r\x1b[K')
    if (signal.aborted && this.#unfinished !== undefined)
      output.print(
        `the ${this.#unfinished.kind} continues in the background; repeat the command to follow it, or cancel it with skein volume move ${this.#unfinished.volumes[0]} --cancel`,
      )
    if (signal.aborted && this.#unfinished?.undo !== undefined) output.print(undoHint(this.#unfinished.undo))
  }
}

export function amountText(doneBytes: number, totalBytes: number): string {
  return totalBytes < doneBytes || totalBytes === 0
    ? ` ${formatMemory(doneBytes)}`
    : ` ${formatMemory(doneBytes)} of ${formatMemory(totalBytes)}`
}
