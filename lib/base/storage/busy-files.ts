/**
 * Windows refuses to replace a file that any process has open, and may refuse to move or delete it. Virus scanners and the search
 * indexer briefly open every new file, so these operations are retried there.
 */
import * as fs from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { codeOf } from '../errors.js'

/** About 5 s in all. A missing permission has the same codes, and is reported after that time. */
const delaysMs = [10, 20, 40, 80, 160, 320, 640, 1_280, 2_560]
const busyCodes: readonly unknown[] = ['EPERM', 'EACCES', 'EBUSY']

export function rename(from: string, to: string): Promise<void> {
  return retryWhileBusy(() => fs.rename(from, to))
}

export function unlink(path: string): Promise<void> {
  return retryWhileBusy(() => fs.unlink(path))
}

export async function retryWhileBusy(
  action: () => Promise<void>,
  platform = process.platform,
  wait: (ms: number) => Promise<unknown> = sleep,
): Promise<void> {
  for (const delayMs of platform === 'win32' ? delaysMs : []) {
    try {
      return await action()
    } catch (error) {
      if (!busyCodes.includes(codeOf(error))) throw error
    }
    await wait(delayMs)
  }
  await action()
}
