/**
 * Tests `skein backup` and `skein restore`. `run` executes the CLI in this process against the fake cluster in `deps.state`, and
 * returns the exit code.
 */
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { backupBytes } from '../../../../lib/features/backup/index.js'
import { rebuildPrinter } from '../../../../lib/frontends/cli/commands/data/rebuild.js'
import { keyFromPassphrase } from '../../../../lib/protocol/security/index.js'
import { applyCommand } from '../../../../lib/protocol/store/apply.js'
import { Tables } from '../../../../lib/protocol/store/tables.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { command } from '../../../unit/protocol/store/commands.js'

t.test('backup writes the bytes from the cluster, and restore creates a data directory from them', async (t) => {
  const cwd = t.testdir()
  const env = { SKEIN_CONNECT: 'skein://token@127.0.0.1:7946', SKEIN_PASSPHRASE: 'correct horse' }
  const deps = fakeDeps({ cwd, env })
  const tables = new Tables()
  applyCommand(tables, command('a', [{ op: 'kv.put', key: 'colour', value: Buffer.from('blue') }]), 1)
  const source = { cluster: { id: 'oldcluster01' }, index: 1, rows: tables.rows(), nowMs: 0, openSecret: () => new Uint8Array() }
  deps.state.backup = [...backupBytes(source, await keyFromPassphrase('correct horse'))]
  t.equal(await run(deps, 'backup a.backup'), 0, deps.err())
  t.match(deps.out(), /a\.backup: .*Store the passphrase separately/)
  t.same(await readFile(join(cwd, 'a.backup')), Buffer.concat(deps.state.backup))
  const piped = fakeDeps({ cwd, env })
  piped.state.backup = [Buffer.from('sealed '), Buffer.from('bytes')]
  t.same([await run(piped, 'backup -'), piped.out()], [0, 'sealed bytes'])

  const fromStdin = fakeDeps({ cwd, env: {}, readStdin: async () => Buffer.from('correct horse\n') })
  t.equal(await run(fromStdin, 'restore a.backup --dir new --name m1'), 0, fromStdin.err())
  t.match(
    fromStdin.out(),
    /from the backup of cluster oldcluster01 made at 1970-01-01T.*\n.*keys 1,.*\n.*m1, .*skein up --dir .*new\n$/,
  )
  t.match(await readdir(join(cwd, 'new')), ['.gitignore', 'db', 'identity.json', 'keys.json', 'raft'])

  const again = fakeDeps({ cwd, env })
  t.equal(await run(again, 'restore a.backup --dir new'), 1)
  t.match(again.err(), /it is not empty/)
  const other = fakeDeps({ cwd, env: { SKEIN_PASSPHRASE: 'wrong' } })
  t.equal(await run(other, 'restore a.backup --dir other --format json'), 1)
  t.match(other.out() + other.err(), /ERR_SKEIN_LOCKED/)
  t.same((await readdir(cwd)).sort(), ['a.backup', 'new'])

  const fed = fakeDeps({ cwd, env, readStdin: async () => Buffer.concat(deps.state.backup) })
  t.equal(await run(fed, 'restore - --dir piped'), 0, fed.err())
  t.match(fed.out(), /keys 1,/)
})

t.test('the fix that a rebuild suggests for an unmet constraint is quoted for the shell', async (t) => {
  const lines: string[] = []
  const print = rebuildPrinter(fakeDeps({}), (line) => lines.push(line))
  print({ type: 'plan', volumes: [], unmet: [{ service: 'db', constraint: "node.labels.rack==ann's" }] })
  t.match(lines, ["--constraint-rm 'node.labels.rack==ann'\\''s'"])
})
