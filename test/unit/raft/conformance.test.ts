/**
 * Runs etcd/raft's interaction scripts against skein's Raft core. Each script lists commands for a group of nodes, such as a
 * campaign or a proposal, with the output that etcd gives. skein must send the same messages. The core is driven through two
 * adapter modules, the second of which also checks its invariants. The scripts are kept outside this repository, and the test is
 * skipped without them.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'

const root = fileURLToPath(new URL('../../../../', import.meta.url))
const folder = process.env.SKEIN_RAFT_CONFORMANCE ?? join(root, '..', 'shared', 'raft-conformance')
const scripts = join(folder, 'testdata')
const missing = existsSync(scripts) ? false : 'needs ../shared/raft-conformance/testdata, or SKEIN_RAFT_CONFORMANCE'

t.test('every interaction script of etcd/raft passes message for message', { skip: missing }, (t) => {
  const files = readdirSync(scripts)
    .filter((name) => name.endsWith('.txt'))
    .map((name) => join(scripts, name))
  t.not(files.length, 0, 'there are scripts to run')
  for (const contract of ['contract.js', 'checked-contract.js']) {
    const core = fileURLToPath(new URL(contract, import.meta.url))
    const args = [join(root, 'scripts', 'raft-conformance', 'run.mjs'), '--core', core, '--mode', 'strict', ...files]
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    t.equal(status, 0, `${contract}: ${stdout.split('\n').filter((line) => line.startsWith('FAIL'))} ${stderr}`)
    t.match(stdout, new RegExp(`^${files.length} passed, 0 failed`, 'm'), `${contract}: all files were run`)
  }
  t.end()
})
