/** Checks the table in contributing/internals/raft.md, which maps sections of the Raft thesis to files and tests. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { read, root } from '../../support/documents.js'

t.test('every file and identifier in the thesis table exists', (t) => {
  const readme = read('contributing/internals/raft.md')
  const [, table = ''] = /^## Where the thesis is\n([\s\S]*?)\n\n[^|\n]*\n\n```/m.exec(readme) ?? []
  const rows = [...table.matchAll(/^\| (§[^|]+) \|[^|]*\| ([^|]+) \| ([^|]+) \|$/gm)]
  t.not(rows.length, 0)
  for (const [, section, code = '', tests = ''] of rows) {
    const files = [...code.matchAll(/`([\w/-]+\.ts)`(?: \(([^)]*)\))?/g)]
    t.not(files.length, 0, `${section} is somewhere`)
    for (const [, file = '', names = ''] of files) {
      const source = readFileSync(join(root, 'lib', file), 'utf8')
      for (const [, name = ''] of names.matchAll(/`([^`]+)`/g)) {
        const isThere = new RegExp(`(^|[^\\w#])${name}\\b[<(= {]`, 'm').test(source)
        t.ok(isThere, `${section}: ${name} is in ${file}`)
      }
    }
    const named = [...tests.matchAll(/`([\w/.-]+\.test\.ts)`/g)]
    t.not(named.length, 0, `${section} has a test`)
    for (const [, file = ''] of named) t.ok(existsSync(join(root, 'test', file)), `${section}: test/${file}`)
  }
  t.end()
})
