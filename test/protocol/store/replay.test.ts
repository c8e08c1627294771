// Release 0.6.0 computed the expected digests. A difference means that managers of the two releases would diverge on one log,
// so fix the code. `scripts/record-replay.mjs` shows the operations of each log.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import { replayDirectory, replayEntries } from './replay.js'

interface Recording {
  readonly directories: Record<string, Record<string, string>>
  readonly logs: readonly { readonly name: string; readonly entries: readonly string[]; readonly digest: string }[]
}

const data = fileURLToPath(new URL('../../../../test/data', import.meta.url))
const { directories, logs }: Recording = JSON.parse(String(gunzipSync(readFileSync(join(data, 'replayed-by-0.6.0.json.gz')))))
const timeout = 120_000
t.setTimeout(timeout)

for (const [name, digests] of Object.entries(directories))
  t.test(`the log of ${name} replays to the same state as in 0.6.0`, async (t) => {
    const scratch = mkdtempSync(join(tmpdir(), 'skein-test-'))
    t.teardown(() => rmSync(scratch, { recursive: true }))
    t.strictSame(await replayDirectory(join(data, name), scratch), digests)
  })

for (const from of ['memory', 'snapshots'] as const)
  t.test(`entries whose effect depends on their text or request id apply as in 0.6.0, from ${from}`, { timeout }, async (t) => {
    const diverged: string[] = []
    for (const { name, entries, digest } of logs) if ((await replayEntries(entries, from)) !== digest) diverged.push(name)
    t.not(logs.length, 0)
    t.strictSame(diverged, [])
  })
