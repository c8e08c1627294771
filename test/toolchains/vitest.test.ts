import t from 'tap'
import { installProject, run, slow } from './support.js'

const dir = await installProject(t, 'vitest')

t.test('Vitest runs a peer without any configuration', slow, async (t) => {
  const report = await run(dir, [process.execPath, 'node_modules/vitest/vitest.mjs', 'run', '--reporter=json'], { TMPDIR: dir })
  t.has(JSON.parse(report), { success: true, numPassedTests: 2 })
})
