/**
 * Model-checks whole releases. Real peers deploy a stack with a migration in virtual time, and up to two commands or faults
 * disturb that, such as a rollback, Ctrl-C, a restart or a new leader. The test fails if a user would not expect the outcome: for
 * example, a rollback skips a working release, or a version serves without its login. The files in ../deep/ try three.
 */
import t from 'tap'
import { runSearch, testSearch } from './test-search.js'

testSearch('to depth two', ['--depth', '2'])

// Only the wide search in ../deep/ reaches these.
for (const history of [
  'deploy,fail migration,update admin',
  'deploy,starting,update admin,stop admin',
  'deploy,starting,restart admin,stop admin',
])
  t.test(`all properties of releases hold for ${history}`, async (t) => {
    const { code, output } = await runSearch(['--scope', 'everything', '--replay', history])
    t.equal(code, 0, 'no property is violated', { output })
  })
