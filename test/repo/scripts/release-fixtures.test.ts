/** Opens the fixtures that `npm run release` has written to test/data, and checks that it could write those of this build. */
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { releaseLevel } from '../../../lib/base/version.js'
import { root } from '../../support/documents.js'

const { openFixtures, writeFixtures } = await import(pathToFileURL(join(root, 'scripts/release/fixtures.mjs')).href)
const data = join(root, 'test', 'data')
const timeout = 120_000
t.setTimeout(4 * timeout)

for (const name of readdirSync(data).flatMap((file) => /^format-\d+(?=\.json$)/.exec(file) ?? []))
  t.test(`the directory and both backups of ${name} open whole`, { timeout }, (t) => t.resolves(openFixtures(join(data, name))))

t.test('fixtures of this feature level can be written, and a wrong fact is noticed', { timeout }, async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'skein-format-'))
  t.teardown(() => rmSync(dir, { recursive: true }))
  const path = join(dir, 'format')
  await t.rejects(writeFixtures(path, releaseLevel + 1), /add what feature level \d+ stores/)
  await writeFixtures(path, releaseLevel)
  t.notOk(existsSync(join(path, '.gitignore')), 'git would add the directory')
  await t.resolves(openFixtures(path))
  writeFileSync(`${path}.json`, readFileSync(`${path}.json`, 'utf8').replace('the first release', 'another release'))
  await t.rejects(openFixtures(path), /stacks\.history of the directory returned .*the first release/)
})
