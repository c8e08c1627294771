/**
 * Mutation tests for the pairwise tests (`npm run pairs`), which run overlapping operations on a simulated cluster and check
 * invariants, such as that no data is lost. Each mutant overrides the return value of one function in skein's built code, through
 * the Node flags from `mutantArguments`. A child process then runs the case `pair`, such as a scale-down during a deploy, and
 * must print a FAILED line for the invariant that `promise` names.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { mutantArguments } from '../../../support/mutant.js'
import { mutants } from './table.js'

const main = fileURLToPath(new URL('../main.js', import.meta.url))
t.setTimeout(1_790_000)

for (const [name, { pair, promise, secondGuard, ...mutation }] of Object.entries(mutants))
  t.test(`the pairs fail if ${name}`, { timeout: 300_000 }, async (t) => {
    const env = { ...process.env, TMPDIR: t.testdir() }
    const flags = (secondGuard ? [mutation, secondGuard] : [mutation]).flatMap(mutantArguments)
    const pairs = spawn(process.execPath, [...flags, main, '--case', pair], { env })
    const [output, errors] = await Promise.all([text(pairs.stdout), text(pairs.stderr), once(pairs, 'close')])
    t.match(output + errors, new RegExp(`^FAILED .* # (${promise}):`, 'm'))
  })
