/**
 * Locates a checked-in fixture of an earlier storage format: a data directory, a backup file and an off-site backup of the same
 * cluster. Each function in `sources` creates a manager's data directory from one of them.
 */
import { cpSync } from 'node:fs'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { restoreBackup, restoreRun } from '../../../../lib/index.js'

export function storedFormat(format: number, passphrase: string) {
  const stored = fileURLToPath(new URL(`../../../../../test/data/format-${format}`, import.meta.url))
  const offSite = { url: pathToFileURL(`${stored}.off-site`).href, passphrase }
  const sources = {
    directory: async (dir: string) => cpSync(stored, dir, { recursive: true }),
    'backup file': (dir: string) => restoreBackup(`${stored}.backup`, { dir, passphrase }),
    'off-site backup': (dir: string) => restoreRun({ ...offSite, dir }),
  }
  return { stored, offSite, sources }
}
