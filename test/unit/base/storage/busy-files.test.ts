/**
 * Tests the retry of file operations on Windows, where virus scanners briefly keep new files open. The delays double from 10 ms
 * to 2,560 ms, which makes 5,110 ms in all.
 */
import t from 'tap'
import { codeOf } from '../../../../lib/base/errors.js'
import { retryWhileBusy } from '../../../../lib/base/storage/busy-files.js'

t.test('only Windows retries, only a busy file, and only for about 5 s', async (t) => {
  // Columns: platform, error code, how long the operation keeps failing, and the expected [error code, elapsed ms].
  for (const [platform, code, busyMs, expected] of [
    ['win32', 'EPERM', 50, [undefined, 70]],
    ['win32', 'EBUSY', 5_000, [undefined, 5_110]],
    ['win32', 'EACCES', 60_000, ['EACCES', 5_110]],
    ['win32', 'ENOENT', 50, ['ENOENT', 0]],
    ['linux', 'EPERM', 50, ['EPERM', 0]],
  ] as const) {
    let nowMs = 0
    const action = async (): Promise<void> => {
      if (nowMs < busyMs) throw Object.assign(new Error(code), { code })
    }
    const outcome = await retryWhileBusy(action, platform, async (ms) => (nowMs += ms)).catch(codeOf)
    t.strictSame([outcome, nowMs], expected)
  }
})
