/**
 * Tests that user-supplied text cannot inject terminal control sequences or forge a line of output, whichever command prints it.
 * `run` executes the CLI in this process against a fake cluster.
 */
import t from 'tap'
import { logLine } from '../../../../lib/base/loggers.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { escapeControls, visibleJson, visibleMessage } from '../../../../lib/base/text/escape-controls.js'
import { fakeNode } from '../../../support/cli/fake-cluster.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

const hostileText = 'a\x1b[2Jb\x9b\r\nFORGED\u202e'
const unescaped = /[^\P{Cc}\n\t]|\u202e|^FORGED/mu
const entryOf = (value: string) => ({ value: Buffer.from(value), version: 1 })

t.test('no command prints a control character or a forged line from user input', async (t) => {
  const cwd = t.testdir({ 's.yml': `services:\n  a:\n    command: x\n    ${visibleJson(JSON.stringify(hostileText))}: 1\n` })
  const deps = fakeDeps({ cwd })
  deps.state.nodes.push(fakeNode('m1'))
  deps.state.kv.set(hostileText, entryOf(hostileText))
  for (const [line, ...args] of [
    ['service create -d --name old --', 'sh', hostileText],
    ['service inspect old'],
    ['service update old -d -- true'],
    ['service create -d --name', hostileText, '--', 'x'],
    ['service inspect', hostileText],
    ['service create --replicas', hostileText],
    ['node label m1', `note=${hostileText}`],
    ['kv put', hostileText, 'value'],
    ['kv ls --quiet'],
    ['kv ls --format json'],
    ['kv rm', hostileText],
    ['stack config -c s.yml demo'],
    ['', hostileText],
  ] as const) {
    const [out, err] = [deps.out().length, deps.err().length]
    await run(deps, line, ...args)
    const printed = deps.out().slice(out) + deps.err().slice(err)
    if (line !== 'service create -d --name old --') t.match(printed, 'FORGED', `${line} shows the text`)
    t.notMatch(printed, unescaped, line)
  }
})

t.test('a value reaches a pipe unchanged, and is escaped on a terminal', async (t) => {
  for (const [tty, expected] of [
    [false, 'a\x1b[2J\nb'],
    [true, 'a^[[2J\nb'],
  ] as const) {
    const deps = fakeDeps({ tty })
    deps.state.kv.set('key', entryOf('a\x1b[2J\nb'))
    await run(deps, 'kv get key')
    t.equal(deps.out(), expected)
  }
})

t.test('any text comes out without controls, and JSON keeps its value', async (t) => {
  const random = seededRandom(1)
  const character = () => String.fromCharCode(Math.floor(random() * 0xa8) + (random() < 0.2 ? 0x2000 : 0))
  for (let round = 0; round < 500; round++) {
    const given = Array.from({ length: 30 }, character).join('')
    const json = visibleJson(JSON.stringify(given))
    const isSafe =
      !/[^\P{Cc}\t]/u.test(escapeControls(given) + json + logLine({ given }, given)) &&
      !/[^\P{Cc}\t\n]|\n(?! {2})/u.test(visibleMessage(given))
    if (!isSafe || JSON.parse(json) !== given) t.fail(json)
  }
  t.equal(escapeControls('März 報告\t👩‍💻'), 'März 報告\t👩‍💻')
})

t.test('a log line carries its subject and its cause, once', async (t) => {
  for (const [fields, message, line] of [
    [{ host: 'a.test', error: 'refused' }, 'no certificate', 'no certificate (host a.test): refused'],
    [{ task: 't1', attempt: 2, why: 'busy\n  engine' }, 'could not stop', 'could not stop (task t1): busy engine'],
    [{ why: 'full', ignored: ['a', 'b'] }, 'full; a; b', 'full; a; b'],
    [{ error: new Error('gone'), node: undefined }, 'failed', 'failed: gone'],
  ] as const)
    t.equal(logLine(fields, message), line)
})
