/**
 * Tests that the packed skein package works under Vitest, using code samples extracted from the manual. `installProject` sets up
 * the project from test/data/toolchains in a temporary directory.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { blocks, page, read } from '../../support/documents.js'
import { installProject, run, slow } from './support.js'

const dir = await installProject(t, 'vitest')
const example = blocks(page('guides/testing'), 'js').find((code) => code.includes("from 'vitest'"))
writeFileSync(join(dir, 'manual.spec.mjs'), example as string)

t.test('Vitest runs a peer and the example of the manual without any configuration', slow, async (t) => {
  const report = await run(dir, [process.execPath, 'node_modules/vitest/vitest.mjs', 'run', '--reporter=json'], { TMPDIR: dir })
  t.has(JSON.parse(report), { success: true, numPassedTests: 3 })
})

// `testDriver` is skein's conformance suite for task drivers. The example holds a sample driver and the test that calls it.
t.test("Vitest runs testDriver on the example's driver", slow, async (t) => {
  for (const name of ['thread-driver.mjs', 'thread-driver.test.mjs'])
    writeFileSync(join(dir, name), read(`examples/thread-driver/${name}`).replace("'node:test'", "'vitest'"))
  const report = await run(dir, [process.execPath, 'node_modules/vitest/vitest.mjs', 'run', '--reporter=json', 'thread-driver'], {
    TMPDIR: dir,
  })
  t.has(JSON.parse(report), { success: true, numPassedTests: 21 })
})
