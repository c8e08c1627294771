/** Tests which lines of a crashed task's log an event, an alert or an error shows. */
import * as fc from 'fast-check'
import t from 'tap'
import { excerptOf } from '../../../../lib/model/tasks/log-excerpt.js'

const excerpt = (texts: readonly string[]) =>
  excerptOf(
    texts.map((text) => ({ stream: 'stderr', atMs: 0, text })),
    10,
  )
const times = (count: number, text: string): string[] => Array(count).fill(text)
const frames = times(12, '    at run (node:internal/main:1:1)')
const node = ['[eval]:1', 'throw error', '^', '']
const footer = ['', 'Node.js v24.0.0']

const crashes = {
  Node: [...node, 'Error: WANTED', ...frames, ...footer],
  'Node in colour': [...node, '\x1b[31mError\x1b[39m: WANTED', ...frames.map((text) => `\x1b[90m${text}\x1b[39m`), ...footer],
  'a message of several lines': ['Error: invalid settings', 'WANTED', ...frames, ...footer],
  'a cause': ['TypeError: fetch failed', ...frames, '  [cause]: Error: WANTED', ...frames, '}', ...footer],
  'an error event': ['Error: WANTED', ...frames, "Emitted 'error' event on Server instance at:", ...frames, '}', ...footer],
  'an unusual class': ['Refusal: WANTED', ...frames, ...footer],
  npm: ['Error: WANTED', ...frames, ...footer, 'npm error Error: command failed', ...times(12, 'npm error more')],
  'a usage text': ['Error: WANTED', ...times(20, 'usage')],
  'an earlier error': ['Error: handled', ...frames, 'Error: WANTED', ...frames],
  Python: ['Traceback (most recent call last):', ...times(20, '  File "a.py"'), 'KeyError: WANTED', ...times(12, 'closing')],
  Go: ['panic: WANTED', '', 'goroutine 1 [running]:', ...times(10, 'main.run()\n\t/src/main.go:1').join('\n').split('\n')],
  'Node out of memory': ['<--- Last few GCs --->', '', 'FATAL ERROR: WANTED', ...times(20, ' 1: 0xb8a3c0 node::Abort() [node]')],
  'an exit after a handled error': ['Error: handled', ...frames, 'FATAL: WANTED', ...times(7, 'hint')],
  'a panic after a handled error': ['Error: handled', ...frames, 'panic: WANTED', '', 'goroutine 1 [running]:', ...frames],
  'a farewell after the error': ['Error: WANTED', ...frames, 'FATAL: giving up', ...footer],
  Java: ['java.lang.RuntimeException: failed', ...times(30, '\tat a.B'), 'Caused by: IOException: WANTED', ...frames],
}

t.test("an excerpt has the error's message and the last line", async (t) => {
  for (const [name, texts] of Object.entries(crashes)) {
    const lines = excerpt([...times(30, 'started'), ...texts])
    t.match([lines.join('\n'), lines.at(-1), lines.length], [/WANTED/, texts.at(-1), 10], name)
  }
})

t.test('an excerpt is the plain end of the log if that has the message, or if there is no error', async (t) => {
  for (const texts of [[], times(30, 'line'), [...times(30, 'line'), 'Error: x', ...frames.slice(4), 'bye']])
    t.strictSame(excerpt(texts), texts.slice(-10))
})

t.test('an error that the program has outlived is not shown as the cause of its crash', async (t) => {
  const at = (atMs: number) => (text: string) => ({ stream: 'stderr', atMs, text })
  const [error, last] = [['Error: handled', ...frames].map(at(0)), times(12, 'working')]
  t.strictSame(excerptOf([...error, ...last.map(at(600_000))], 10), last.slice(-10))
  t.match(excerptOf([...error, ...last.map(at(5_000))], 10), ['Error: handled'], 'but one before a slow shutdown is')
})

t.test('an excerpt stays within its limit, and leaves out nothing from a short log', async (t) => {
  const texts = fc.array(fc.constantFrom(...Object.values(crashes).flat()), { maxLength: 40, size: 'max' })
  const holds = (all: string[]) => (all.length > 10 ? excerpt(all).length === 10 : excerpt(all).join() === all.join())
  await t.resolves(fc.assert(fc.property(texts, holds), { seed: 1 }))
})
