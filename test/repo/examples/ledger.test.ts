/**
 * Runs examples/ledger, in which three managers replicate a state machine of account balances. It makes payments, stops the
 * leader, and repeats a payment, which must not be applied twice. Its output must equal the transcript in its README.
 */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { read, root } from '../../support/documents.js'

t.test('ledger: prints what its README shows, and exits by itself', { timeout: 120_000 }, async (t) => {
  const main = join(root, 'examples/ledger/main.mjs')
  const { status, stdout, stderr } = spawnSync(process.execPath, [main], { encoding: 'utf8', timeout: 100_000 })
  t.equal(status, 0, stderr)
  t.equal(stdout, /\$ node main.mjs\n([^`]*)/.exec(read('examples/ledger/README.md'))?.[1])
})
