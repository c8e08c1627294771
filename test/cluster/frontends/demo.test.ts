/** Runs `skein demo --script`, which takes a local cluster through failures, scaling and rollouts, and checks each step itself. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { freshDir } from '../../support/cluster.js'

const main = fileURLToPath(new URL('../../../npm/cli.js', import.meta.url))
/** The steps whose duration the demo must report. */
const metrics = [
  'leader',
  'allRunning',
  'newLeaderAfterKill',
  'healedAfterLeaderKill',
  'rejoined',
  'newLeaderAfterSilence',
  'settledAfterManagerHealed',
  'settledAfterWorkerHealed',
  'healedAfterWorkerKill',
  'scaledUp',
  'scaledDown',
  'updated',
  'rolledBack',
]

t.test('the demo passes all its checks', { timeout: 180_000 }, async (t) => {
  // A temporary directory of its own: other tests have demos too.
  const temporary = freshDir(t)
  const child = spawn(process.execPath, [main, 'demo', '--script', '--format', 'json'], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, TMPDIR: temporary },
  })
  let out = ''
  let output = ''
  child.stdout.on('data', (part) => {
    out += part
  })
  child.stderr.on('data', (part) => {
    output += part
  })
  const [code] = await once(child, 'close')
  t.equal(code, 0, output)
  const result = JSON.parse(out) as { checks: { passed: number; failed: number }; ms: Record<string, number> }
  t.equal(result.checks.failed, 0)
  t.match(output, /a rolling update replaces every task \(0 of \d+ requests failed\)/)
  t.match(output, /grow to 5 by itself \(0 of \d+ requests failed\).*the next request wakes it/s)
  t.ok(result.checks.passed >= 17, 'every step was checked')
  for (const name of metrics) t.type(result.ms[name], 'number', name)
  t.same(readdirSync(temporary), [], 'no directory is left')
})

t.test('an interrupted demo stops at once and cleans up', { timeout: 180_000 }, async (t) => {
  const temporary = freshDir(t)
  const child = spawn(process.execPath, [main, 'demo', '--script', '--format', 'json'], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, TMPDIR: temporary },
  })
  let out = ''
  let output = ''
  let signalled = false // a second signal would end it at once
  child.stdout.on('data', (part) => {
    out += part
  })
  child.stderr.on('data', (part) => {
    output += part
    if (output.includes('bootstrapped') && !signalled) {
      signalled = true
      child.kill('SIGINT')
    }
  })
  const [code] = await once(child, 'close')
  t.equal(code, 130, output)
  t.equal((JSON.parse(out) as { checks: { failed: number } }).checks.failed, 1, 'only the interrupted check fails')
  t.match(output, /interrupted by SIGINT/)
  t.same(readdirSync(temporary), [], 'no directory is left')
})
