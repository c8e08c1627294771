/** Runs examples/order-flow. Its output must equal the transcript in its README. */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { read, root } from '../../support/documents.js'

t.test('order-flow: prints what its README shows, and exits by itself', { timeout: 120_000 }, async (t) => {
  const main = join(root, 'examples/order-flow/main.mjs')
  const { status, stdout, stderr } = spawnSync(process.execPath, [main], { encoding: 'utf8', timeout: 100_000 })
  t.equal(status, 0, stderr)
  t.equal(stdout, /\$ node main.mjs\n([^`]*)/.exec(read('examples/order-flow/README.md'))?.[1])
})
