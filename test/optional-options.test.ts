import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { exactMembers } from './support/exact-members.js'

const root = fileURLToPath(new URL('../../', import.meta.url))
/** Not options: records that skein makes and takes back, and what it hands to a driver. */
const records =
  /^(Service|Progress|Remark|BackupEvent|LeftOut|Stack|DesiredStack|RuntimeDriver|Assigned|LocalImage|Message|ConfChange|WalBatch|WalFiles|CredentialsState|Operation)$/
/** Nor are specs, whose types also describe what the cluster stores and returns. */
const files = /\/lib\/(model\/(?!dashboard-options)|raft\/core\/messages|protocol\/security\/credentials)/

t.test('every optional member of a public parameter accepts undefined under exactOptionalPropertyTypes', async (t) => {
  const { exports }: { exports: Record<string, { require?: { types: string } }> } = JSON.parse(
    readFileSync(`${root}package.json`, 'utf8'),
  )
  const entries = Object.values(exports).flatMap(
    (target) => target.require?.types.replace('./dist/npm/types/', `${root}dist/lib/`) ?? [],
  )
  const exact = exactMembers(entries, records, files)
  t.same(
    exact.map((member) => `${relative(root, member.getSourceFile().fileName)}: ${member.getText().split('\n')[0]}`),
    [],
    'add `| undefined` to these',
  )
})
