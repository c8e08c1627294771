/** Tests the choice of V8 heap flags for the proxy process, by the host's memory and by what its Node supports. */
import { execFileSync } from 'node:child_process'
import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { heapFlagsFor } from '../../../../lib/runtime/ingress/heap-flags.js'

const gib = 1024 ** 3
const usual = ['--min-semi-space-size=16']

t.test('only a large machine gets a large old generation', async (t) => {
  t.same(heapFlagsFor(process.execPath, 2 * gib), usual)
  const known = execFileSync(process.execPath, ['--v8-options'], { encoding: 'utf8' })
  const newer = ['--external-memory-accounted-in-global-limit'].filter((flag) => known.includes(`${flag} (`))
  t.same(heapFlagsFor(process.execPath, 4 * gib), [...usual, '--initial-old-space-size=128', ...newer])
})

t.test('a Node that lacks the flag does not get it', async (t) => {
  // This Node receives the flag under a name that it does not know.
  const script = `#!/bin/sh\nflag=$1\nshift\nexec '${process.execPath}' "--unknown$flag" "$@"\n`
  const node = join(t.testdir({ node: script }), 'node')
  chmodSync(node, 0o755)
  t.same(heapFlagsFor(node, 4 * gib), usual)
})
