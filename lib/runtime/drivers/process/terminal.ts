/** Gives a command a terminal. Node cannot open one, so the command runs under `script` of util-linux. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { commandText } from '../../../base/text/command-text.js'
import type { TerminalSize } from '../../../model/tasks/task-io.js'

const script = '/usr/bin/script'

/** Linux only, because the `script` of other systems takes different flags. */
export function offersTerminals(): boolean {
  return process.platform === 'linux' && existsSync(script)
}

/**
 * Wraps a command so that it runs on a terminal, and writes that terminal's path to descriptor 3. `script` starts `$SHELL`, which
 * may be `nologin`, so that is overridden.
 */
export function onTerminal(command: readonly string[], { rows, columns }: TerminalSize): readonly string[] {
  const line = `stty rows ${rows} cols ${columns}; tty >&3; exec 3>&-; exec ${commandText(command)}`
  return ['env', 'SHELL=/bin/sh', script, '-qefc', line, '/dev/null']
}

/**
 * Returns a function that resizes the terminal. It never rejects, because the command may have ended.
 * @param report The other end of descriptor 3.
 */
export function resizerOf(report: Readable): (size: TerminalSize) => Promise<void> {
  const path = new Promise<string>((resolve) => {
    report.once('data', (data) => resolve(String(data).trim())).once('close', () => resolve(''))
    report.on('error', () => undefined)
  })
  return async ({ rows, columns }) => {
    const device = await path
    if (!/^\/dev\/pts\/\d+$/.test(device)) return
    await new Promise((resolve) => execFile('stty', ['-F', device, 'rows', String(rows), 'cols', String(columns)], resolve))
  }
}
