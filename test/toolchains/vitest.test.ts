import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { installProject, run, slow } from './support.js'

const dir = await installProject(t, 'vitest')
const manual = readFileSync(new URL('../../../docs/reference/calls.md', import.meta.url), 'utf8')
const example = /```js\n([^`]+from 'vitest'[^`]+)```/.exec(manual)?.[1]
writeFileSync(join(dir, 'manual.spec.mjs'), example as string)

t.test('Vitest runs a peer and the example of the manual without any configuration', slow, async (t) => {
  const report = await run(dir, [process.execPath, 'node_modules/vitest/vitest.mjs', 'run', '--reporter=json'], { TMPDIR: dir })
  t.has(JSON.parse(report), { success: true, numPassedTests: 3 })
})
