/**
 * Defines tests that replay recorded Raft logs and hash the resulting cluster state. The digests must equal those that
 * `scripts/record-replay.mjs` recorded with an earlier release.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import type { EarlierRelease } from '../../../support/earlier-releases.js'
import { replayDirectory, replayEntries } from './replay.js'

interface Recording {
  readonly directories: Record<string, Record<string, string>>
  readonly logs: readonly { readonly name: string; readonly entries: readonly string[]; readonly digest: string }[]
}

const data = fileURLToPath(new URL('../../../../../test/data', import.meta.url))
const timeout = 120_000

/** Replays the logs in the managers' data directories under test/data, and compares one digest per table. */
export function testDirectories(release: EarlierRelease): void {
  for (const [name, digests] of Object.entries(recordingOf(release).directories))
    t.test(`the log of ${name} replays to the same state as in ${release}`, async (t) => {
      const scratch = mkdtempSync(join(tmpdir(), 'skein-test-'))
      t.teardown(() => rmSync(scratch, { recursive: true }))
      t.strictSame(await replayDirectory(join(data, name), scratch), digests)
    })
}

/**
 * Applies each recorded list of log entries to an empty store. With `snapshots`, the store is restored from its own snapshot
 * before each of the last three entries.
 */
export function testEntries(release: EarlierRelease, from: 'memory' | 'snapshots'): void {
  t.setTimeout(timeout)
  t.test(`the recorded entries apply as in ${release}, from ${from}`, { timeout }, async (t) => {
    const { logs } = recordingOf(release)
    const diverged: string[] = []
    for (const { name, entries, digest } of logs) if ((await replayEntries(entries, from)) !== digest) diverged.push(name)
    t.not(logs.length, 0)
    t.strictSame(diverged, [])
  })
}

function recordingOf(release: EarlierRelease): Recording {
  return JSON.parse(String(gunzipSync(readFileSync(join(data, `replayed-by-${release}.json.gz`)))))
}
