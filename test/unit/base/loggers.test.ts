/** Tests the default logger, and the warnings for options that a restarted peer ignores in favour of its stored node record. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { stderrLogger } from '../../../lib/base/loggers.js'
import { describeIgnoredOptions, missingLabels } from '../../../lib/peer/joining/restart-options.js'

t.test('the default logger writes warnings and errors to stderr, one line each, with a rate limit', (t) => {
  const lines: string[] = []
  let nowMs = 0
  const logger = stderrLogger(
    (text) => void lines.push(text),
    () => nowMs,
  )
  logger.info({}, 'nothing to say')
  logger.warn({ error: 'refused\nby b' }, 'a part did not close')
  logger.error({ error: 'refused' }, 'it was refused')
  t.strictSame(lines.splice(0), ['skein: a part did not close: refused by b\n', 'skein: it was refused\n'])
  for (let at = 0; at < 100; at++) logger.warn({}, `line ${at}`)
  // The limit allows a burst of 10 lines, of which 2 were used above.
  t.equal(lines.splice(0).length, 8)
  nowMs = 10_000
  logger.warn({}, 'later')
  t.strictSame(lines, ['skein: later (92 lines before it were left out)\n'])
  t.end()
})

t.test('a warning to a closed stderr does not crash the app', async (t) => {
  const logger = new URL('../../../lib/base/loggers.js', import.meta.url).href
  const app = `
    import { setImmediate } from 'node:timers/promises'
    import { stderrLogger } from '${logger}'
    for await (const _ of process.stdin) {
      for (const word of ['first', 'second']) {
        stderrLogger().warn({}, word)
        await setImmediate()
      }
    }
    process.stdout.write('alive')`
  const child = spawn(process.execPath, ['--input-type=module', '-e', app], { stdio: 'pipe' })
  t.teardown(() => child.kill())
  const closed = once(child.stderr, 'close')
  child.stderr.destroy()
  await closed
  child.stdin.end('go')
  t.equal(await text(child.stdout), 'alive')
})

t.test('a restart applies changed labels and names the ignored options', (t) => {
  // Both functions take the requested settings, then the stored node. `isNamed` and `isAvailabilityExplicit` mean that the user
  // passed that option.
  t.strictSame(missingLabels({ zone: 'eu', disk: 'ssd' }, { labels: { zone: 'us', disk: 'ssd', own: 'x' } }), { zone: 'eu' })
  const options = { name: 'm2', isNamed: true, labels: {}, availability: 'drain', isAvailabilityExplicit: true } as const
  t.match(
    describeIgnoredOptions(options, { name: 'm1', availability: 'pause' }).join('; '),
    /name: it stays m1; availability: it is pause; use/,
  )
  t.strictSame(describeIgnoredOptions(options, { name: 'm2', availability: 'drain' }), [])
  t.strictSame(
    describeIgnoredOptions({ ...options, isNamed: false, isAvailabilityExplicit: false }, { name: 'm1', availability: 'pause' }),
    [],
  )
  t.end()
})
