/**
 * The life of an app that embeds skein with default options, on any platform. Under steady writes and jobs it grows and shrinks.
 * At each size it gets a rolling deploy. At each new size it also gets a version that crashes at once, and one that crashes after
 * five seconds.
 */
import type { Test } from 'tap'
import { eventually } from '../../../support/engine.js'
import type { Journal } from './journal.js'

/** Each method resolves when only healthy, ready instances are left. */
export interface Platform {
  /** The first call creates the app. */
  scale(instances: number): Promise<void>
  deploy(): Promise<void>
  /** Starts a version that crashes this long after `createPeer`, lets it crash, and rolls back. */
  deployBroken(crashAfterMs: number): Promise<void>
  joinString(): Promise<string>
  /** What a failed test should print. */
  diagnostics(): Promise<string>
}

/** The app's variables, besides its addresses and files. */
export const steadyEnv = { STEADY: 'true', EXPECT: '1' }

const sizes = (process.env.SKEIN_TEST_SIZES ?? '1,2,3,5,2,1').split(',').map(Number)
const gapMaxMs = 5_000

export async function liveThrough(t: Test, platform: Platform, journal: Journal): Promise<void> {
  let checked = 1
  async function step(what: string, change: () => Promise<void>): Promise<void> {
    await change()
    const count = journal.read('key').length
    await eventually(`writes continue after ${what}`, async () => journal.read('key').length > count + 3)
    const times = journal.read('key').map(({ atMs }) => atMs)
    const gapMs = times.slice(checked).reduce((most, atMs, at) => Math.max(most, atMs - (times[checked + at - 1] ?? atMs)), 0)
    checked = times.length
    if (gapMs > gapMaxMs) t.comment(await platform.diagnostics())
    t.ok(gapMs <= gapMaxMs, `${what}: the longest gap in writes is ${gapMs} ms`)
  }

  try {
    await platform.scale(1)
    for (const [at, size] of sizes.entries()) {
      await step(`scaling to ${size}`, () => platform.scale(size))
      await step(`a rolling deploy of ${size}`, () => platform.deploy())
      for (const crashAfterMs of sizes.indexOf(size) === at ? [0, 5_000] : [])
        await step(`a version of ${size} that crashes after ${crashAfterMs} ms`, () => platform.deployBroken(crashAfterMs))
    }
    await journal.check(t, await platform.joinString())
  } catch (error) {
    t.fail(String(error), { story: await platform.diagnostics() })
  }
}
