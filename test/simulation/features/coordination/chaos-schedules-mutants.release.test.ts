// Mutation tests for chaos-schedules.test.ts, which simulates recurring queue jobs under elections and clock jumps. It asserts
// that no scheduled time adds two jobs, and that every schedule resumes. Here it runs in a child process with one function of
// lib/ replaced, and must fail.
//
// A row has the bug, the module, the function's name with the expression that it returns instead, and the assertion that must
// fail.
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { mutantArguments } from '../../../support/mutant.js'

const simulation = fileURLToPath(new URL('chaos-schedules.test.js', import.meta.url))
const ops = 'protocol/store/resources/queue/schedule-ops'

t.setTimeout(600_000)

for (const [bug, file, returns, expected] of [
  ["a deposed leader's firing counts", ops, ['isCurrent', 'schedule !== undefined'], 'no time adds two jobs'],
  ['used times are forgotten', ops, ['withUsed', '[]'], 'no time adds two jobs'],
  ['a corrected clock goes unnoticed', 'features/queues/schedules/plan', ['isSetBack', 'false'], 'the schedules go on'],
] as const)
  t.test(bug, { timeout: 200_000 }, async (t) => {
    const env = { SKEIN_SEEDS: '10', TAP_BAIL: '1' }
    const { stdout } = spawnSync(process.execPath, [...mutantArguments({ file, returns }), simulation], { env, encoding: 'utf8' })
    t.match(stdout, new RegExp(`not ok \\d+ - seed \\d+: ${expected}`))
  })
