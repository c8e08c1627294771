/** Tests how the CLI chooses a value for V8's `--heap-growing-percent` flag, which trades memory for fewer garbage collections. */
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { growthPercentOf } from '../../../../lib/frontends/cli/heap-growth.js'

t.test('only a small heap that is collected again and again gets more headroom', async (t) => {
  // The arguments are the milliseconds since the last full collection, and the heap's size in bytes. Under 1 s and 64 MiB, the
  // heap may grow by 200%. A result of 0 leaves the choice to V8.
  t.same([growthPercentOf(100, 25e6), growthPercentOf(5_000, 25e6), growthPercentOf(100, 500e6)], [200, 0, 0])
})

t.test('this version of V8 has the flag', async (t) => {
  t.has(spawnSync(process.execPath, ['--heap-growing-percent=200', '-e', '0'], { encoding: 'utf8' }), { status: 0, stderr: '' })
})
