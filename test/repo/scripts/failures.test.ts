/**
 * Tests the test runner's summary of failures, by running it in a temporary project. Stubs stand in for the pairwise tests
 * (`pairs.js`) and the seeded fault-injection test (`drill.js`). `watchPairs` and `watchSeeds` turn their output into failed
 * assertions with replay commands.
 */
import t from 'tap'
import { needsPrograms } from '../../support/programs.js'
import { createProject } from './project.js'

const head = `import { watchPairs, watchSeeds } from ${JSON.stringify(import.meta.resolve('../../support/failed-cases.js'))}\n`
const [long, timeout] = [`${'word '.repeat(1_500)}end`, 200_000]
t.setTimeout(timeout)

t.test('the end of a run shows every failed case in full, with its replay', { timeout, ...needsPrograms('git') }, async (t) => {
  const { write, writeTest, run } = createProject(t)
  write(
    'pairs.js',
    `for (let n = 0; n < 25; n++) console.log('FAILED web: a + b; c @' + n + '  # data: ' + (n || '${long}'))
    console.log('Replay: npm run pairs -- --replay failed.cases')
    process.exitCode = 1`,
  )
  /** The stub's argument is the first seed to run. Seeds 2 and 4 fail, and `watchSeeds` resumes after each. */
  write(
    'drill.js',
    `const seed = [2, 4].find((each) => each >= process.argv[4])
    console.log(seed ? 'seed ' + seed + ' breaks the promise of data' : 'all promises held: seed 5')
    process.exitCode = seed ? 1 : 0`,
  )
  writeTest(
    'virtual/a',
    `${head}t.test('pairs', (t) => watchPairs(t, ['pairs.js']))
    t.test('drill', (t) => watchSeeds(t, ['drill.js'], 1, 5))
    t.test('property', async () => { throw new Error('it failed\\n${long} seed: 42') })`,
  )
  writeTest('virtual/b', `t.test('passes', async (t) => t.pass())`)
  // Runs the tests below test/virtual. `end` is the runner's exit code.
  const { output, end } = await run('virtual')
  const summary = output.slice(output.indexOf('2 test files in'))
  t.equal(end, 1)
  t.strictSame(summary.match(/(?<=^replay: ).*/gm), [
    ...Array.from({ length: 25 }, (_, n) => `npm run pairs -- --case 'web: a + b; c @${n}'`),
    ...[2, 4].map((seed) => `npm run drill -- --simulated --seed ${seed}`),
    'npm test -- test/virtual/a.test.ts',
  ])
  t.ok(summary.includes(`data: ${long}`))
  t.ok(summary.includes(`${long} seed: 42`))
  t.notMatch(summary, /failed\.cases|passes seed 5/)
})

// A time limit kills the process in the same way.
t.test(
  'an interrupted run shows what had failed, also behind a test that hangs',
  { timeout, ...needsPrograms('git') },
  async (t) => {
    const { write, writeTest, run } = createProject(t)
    write('pairs.js', `console.log('FAILED web: a  # data: lost'); setInterval(() => {}, 1000)`)
    writeTest(
      'virtual/a',
      `${head}t.test('hangs', (t) => watchPairs({
      fail(...args) {
        t.fail(...args)
        setImmediate(() => process.kill(process.ppid, 'SIGINT'))
      },
    }, ['pairs.js']))`,
    )
    t.match(await run('virtual'), { end: 1, output: /data: lost\nreplay: npm run pairs -- --case 'web: a'\n.*was interrupted/s })

    writeTest(
      'virtual/a',
      `t.jobs = 2
    t.test('hangs', () => new Promise(() => setInterval(() => {}, 1000)))
    t.test('fails', async (t) => t.fail('seed 7'))
    t.test('ends', async () => { setImmediate(() => process.kill(process.pid, 'SIGKILL')) })`,
    )
    t.match(await run('virtual'), { end: 1, output: /not ok: virtual\/a > fails > seed 7/ })
  },
)
