/**
 * Checks the built type declarations, so that users with `exactOptionalPropertyTypes` can pass `undefined` for any optional
 * setting. `exactMembers` lists the optional members of public parameters that lack `| undefined`.
 */
import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { exactMembers } from '../support/exact-members.js'

const root = fileURLToPath(new URL('../../../', import.meta.url))
/**
 * Types that are exempt because they are not options: records that skein creates and takes back, and what it passes to a driver.
 */
const exemptTypes =
  /^(Service|Progress|Remark|BackupEvent|LeftOut|Stack|DesiredStack|RuntimeDriver|MinimalDriver|Assigned|LocalImage|Message|ConfChange|WalBatch|WalFiles|CredentialsState|Operation)$/
/** Files that are exempt, such as those of specs, whose types also describe what the cluster stores and returns. */
const exemptFiles = /\/lib\/(model\/(?!dashboard-options)|raft\/core\/messages|protocol\/security\/credentials)/

t.test('every optional member of a public parameter accepts undefined under exactOptionalPropertyTypes', async (t) => {
  const { exports }: { exports: Record<string, { require?: { types: string } }> } = JSON.parse(
    readFileSync(`${root}package.json`, 'utf8'),
  )
  const entries = Object.values(exports).flatMap(
    (target) => target.require?.types.replace('./dist/npm/types/', `${root}dist/lib/`) ?? [],
  )
  const exact = exactMembers(entries, exemptTypes, exemptFiles)
  t.same(
    exact.map((member) => `${relative(root, member.getSourceFile().fileName)}: ${member.getText().split('\n')[0]}`),
    [],
    'add `| undefined` to these',
  )
})
