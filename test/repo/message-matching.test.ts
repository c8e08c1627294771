/**
 * Scans `lib/` for code whose behaviour depends on the wording of skein's own messages. Only `model/legacy-text` may match them.
 * `foreignText` lists, for each file, how many matches of other programs' text are allowed.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { foreignText } from '../support/foreign-text.js'
import { findTextMatches } from '../support/text-matches.js'

const lib = fileURLToPath(new URL('../../../lib/', import.meta.url))

t.test('no code outside model/legacy-text matches the text of a skein message', async (t) => {
  const files = readdirSync(lib, { recursive: true, encoding: 'utf8' })
    .map((path) => path.replaceAll('\\', '/'))
    .filter((path) => /\.tsx?$/.test(path) && !path.startsWith('model/legacy-text/'))
  const found = findTextMatches(new Map(files.map((file) => [file, readFileSync(lib + file, 'utf8')])))
  const allowed: Record<string, number> = Object.assign({}, ...Object.values(foreignText))
  const unexpected = [...found].filter(([file, matches]) => matches.length !== (allowed[file] ?? 0))
  t.strictSame(Object.fromEntries(unexpected), {}, "decide by a reason code, or list another program's text in foreign-text.ts")
  t.strictSame(
    Object.keys(allowed).filter((file) => !found.has(file)),
    [],
    'each listed file exists',
  )
})

t.test('the check finds each way to match a message', async (t) => {
  const isFound = (code: string): boolean => {
    const files = new Map([
      ['a.ts', code],
      ['b.ts', "export const lost = 'its process died'"],
    ])
    return findTextMatches(files).get('a.ts')?.length === 1
  }
  for (const code of [
    "task.message === 'stopped'",
    "'the peer stopped' !== why",
    "task?.why.startsWith('waits')",
    "hint.startsWith('run')",
    "blocker.includes('port')",
    "line.includes(' failed on ')",
    'messageOf(error).toLowerCase().endsWith(suffix)',
    '/^unhealthy/.test(taskText(task))',
    'const pattern = /is gone/',
    "new RegExp('is gone')",
    "import { lost } from './b.js'; said === lost",
    'node.message === legacyNodeText.died',
    "['stopped', 'left'].includes(node.message)",
    "switch (node.why) { case 'no heartbeat': }",
  ])
    t.ok(isFound(code), code)
  for (const code of [
    "reason.code === 'died'",
    "why === ''",
    'was.message !== next.message',
    "error.detail.what === 'node is not down'",
  ])
    t.notOk(isFound(code), code)
})
