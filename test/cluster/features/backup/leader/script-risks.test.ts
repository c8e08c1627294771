/** Tests the detection of backup scripts that can hide a failed dump, because they lack `set -e` or `pipefail`. */
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { modeWarnings, savedBindings } from '../../../../../lib/features/backup/leader/plan.js'
import { ignoresFailures, pipefailCheck } from '../../../../../lib/features/backup/leader/script-risks.js'
import { parseStack } from '../../../../../lib/features/stacks/compose/index.js'
import { clusterOfThree, mounting } from '../../../../unit/scheduler/data-cluster.js'

const sh = (script: string) => ['/bin/sh', '-c', script]

t.test('a script is flagged if a command before its last one may fail unnoticed', async (t) => {
  for (const script of [
    'dump > a; tar -c a',
    'dump > a\ntar -c a\n',
    'dump; rm a',
    'set -u\ndump\ntar',
    '# set -e\ndump\ntar',
    'if x; then dump; fi; tar',
    'for db in a b; do dump $db; done',
    'for db in a b\ndo\n  dump $db\ndone',
    'dump; exit 0',
    'dump; echo done >&2',
    'D=$(dump); echo "$D"',
    'D="$(dump)"; echo "$D"',
    'dump; set -e; tar',
    'set -e\ndump > a && tar -c a\nrm a',
    'set -e; for db in a b; do dump $db && echo ok >&2; done',
  ])
    t.ok(ignoresFailures(sh(script)), script)
  for (const script of [
    'dump',
    'dump | gzip\n',
    'dump &&\n  tar -c a',
    'dump \\\n  --all',
    'psql -c "a; b" -c \'c; d\' # e; f',
    'set -eu\ndump\ntar',
    'set -o errexit; dump; tar',
    'set +e; dump; tar',
    'set -e; dump; cd a && tar -c .',
    'set -e; [ -f a ] && rm a; dump',
    'set -e; if dump && check; then tar; fi',
    'set -e; dump && check || exit 1; tar',
    'psql <<EOF\nselect 1;\nselect 2;\nEOF',
    'if [ -f a ]; then\n  cat a\nelse\n  tar\nfi',
    'tar; rc=$?; rm a; exit $rc',
    'echo starting >&2; tar',
    'for db in a b; do dump $db || exit 1; done',
    'set -e; for db in a b; do dump $db; done',
    'dump || exit 1; tar',
    'export A=$(cat a; cat b); B="x y"\ndump',
  ])
    t.notOk(ignoresFailures(sh(script)), script)
  for (const command of [
    ['sh', '-ec', 'dump; tar'],
    ['bash', '-e', '-c', 'dump; tar'],
    ['psql', '-c', 'a; b'],
  ])
    t.notOk(ignoresFailures(command), command.join(' '))
})

t.test("the manual's recipes need no warning", async (t) => {
  const page = readFileSync(new URL('../../../../../../docs/guides/backup-modes.md', import.meta.url), 'utf8')
  const files = [...page.matchAll(/```yaml\n(services:.*?)```/gs)].map(([, text = '']) => text)
  const services = files.flatMap((text) => parseStack(text, { stack: 's', dir: '/srv', env: { DB_PASSWORD: 'x' } }).services)
  const commands = services.flatMap(({ backupModes = [] }) => backupModes.flatMap(({ command }) => (command ? [command] : [])))
  t.equal(commands.length, 3)
  for (const command of commands) t.same([ignoresFailures(command), pipefailCheck(command)], [false, undefined])
})

t.test('the backup plan warns of a script that ignores failures', async (t) => {
  for (const [script, count] of [
    ['dump; tar', 1],
    ['set -e; dump; tar', 0],
  ] as const) {
    const { cluster } = clusterOfThree()
    cluster.service('db', { ...mounting(1, ['rows']), backupModes: [{ target: '/0', mode: 'command', command: sh(script) }] })
    cluster.settle()
    t.equal(modeWarnings(cluster.tables, savedBindings(cluster.tables)).filter((text) => text.includes('set -e')).length, count)
  }
})

t.test('a pipeline needs a shell with pipefail', async (t) => {
  const dir = t.testdir()
  // Runs the probe that `pipefailCheck` builds, which exits with 3 if the script would run without pipefail. `shells` gives the
  // exit code of each fake shell, where 0 means that it supports the option.
  const codeOf = (command: readonly string[], shells: Readonly<Record<string, number>>) => {
    for (const [name, code] of Object.entries(shells)) writeFileSync(join(dir, name), `#!/bin/sh\nexit ${code}`, { mode: 0o755 })
    const [program = '', ...args] = pipefailCheck(command) ?? []
    return spawnSync(program, args, { env: { PATH: dir } }).status
  }
  t.equal(codeOf(['sh', '-c', 'dump | gzip'], { sh: 2, bash: 127 }), 3)
  t.equal(codeOf(['sh', '-c', 'dump | gzip'], { sh: 2, bash: 0 }), 0)
  t.equal(codeOf(['sh', '-c', 'dump | gzip'], { sh: 0, bash: 127 }), 0)
  t.equal(codeOf(['sh', '-ec', 'dump | gzip'], { sh: 0 }), 3, 'the option is not added to this form')
  for (const script of ['dump || exit 1', 'echo "a | b"', 'set -o pipefail; dump | gzip'])
    t.equal(pipefailCheck(sh(script)), undefined)
})
