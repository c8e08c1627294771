/**
 * Checks that the package's public API is backward compatible with a recorded release, using the tools in scripts/api.
 * `openWithRecord` loads the type declarations of both, optionally with the text of some files replaced.
 */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { root } from '../support/documents.js'

t.setTimeout(120_000)

const load = (name: string) => import(new URL(`../../../scripts/api/${name}.mjs`, import.meta.url).href)
const { checkBuild, checkTypes, openWithRecord, unexpectedBreaks } = await load('check')
const program = openWithRecord()

t.test('this build is compatible with the recorded release', async (t) => {
  t.same(await checkBuild(program), [], 'see "Keep the API compatible" in contributing/conventions.md')
})

t.test('only the listed breaks pass, and a stale entry fails', async (t) => {
  t.same(unexpectedBreaks(['a: was removed'], '# A comment.\na: was removed\n'), [])
  t.same(unexpectedBreaks(['a: was removed', 'b: was removed'], 'a: was removed\n'), ['b: was removed'])
  t.match(unexpectedBreaks([], 'a: was removed\n'), [/does not have: a: was removed$/])
})

t.test('in the real declarations, the check finds each break and allows each addition', async (t) => {
  const texts = new Map<string, string>()
  const edit = (path: string, pattern: RegExp, replacement: string) => {
    const file = join(root, 'dist', 'lib', `${path}.d.ts`)
    const text = texts.get(file) ?? readFileSync(file, 'utf8')
    t.ok(pattern.test(text), `${path} has ${pattern}`)
    texts.set(file, text.replace(pattern, replacement))
  }
  edit('index', /export \{ writeBackup \}/, 'export { writeBackup as saveBackup }')
  edit('index', /\bRetention,/, '')
  edit('protocol/contract/services', /(scale\(ref: )ServiceRef/, "$1'web'")
  edit('protocol/contract/watch', /readonly since\?.*/, '')
  edit('protocol/contract/watch', /readonly desired:/, 'readonly desired?:')
  edit('runtime/drivers/driver', /interface RuntimeDriver .*/, '$& added(): void;')
  edit('base/errors', /ERR_SKEIN_REMOTE: \{/, 'ERR_SKEIN_REMOTE: {}; ERR_SKEIN_ADDED: {')

  edit('base/errors', /ERR_SKEIN_NOT_FOUND: \{/, '$& added: string;')
  edit('protocol/contract/cluster', /interface Cluster .*/, '$& added(): void;')
  edit('protocol/contract/apps/kv', /interface KV .*/, '$& added(): void;')
  edit('protocol/contract/call', /interface Call .*/, '$& added?: string;')
  edit('protocol/contract/service-state', /interface Service .*/, '$& added: string;')
  edit('protocol/contract/tasks', /interface Task .*/, '$& added: string;')
  edit('protocol/contract/nodes', /interface Node .*/, '$& added: string;')
  edit('protocol/contract/data/transfers', /interface VolumeTransfer .*/, '$& added: string;')
  edit('model/event', /type EventKind =/, "$& 'added' |")

  const intended: string[] = checkTypes(program)
  const breaks: string[] = checkTypes(openWithRecord(texts, program))
  t.same(breaks.filter((line) => !intended.includes(line)).sort(), [
    'ErrorDetail.ERR_SKEIN_REMOTE.method: was removed',
    'Progress.desired: is now optional',
    'RuntimeDriver.added: is now required',
    'Services.scale(ref): no longer accepts string',
    'Services.scale(ref): no longer accepts { readonly id: string; readonly name: string; }',
    'WatchOptions.since: was removed',
    'skein: no longer exports Retention',
    'skein: no longer exports writeBackup',
  ])
})

t.test('every type that users may have to write is exported by name', async (t) => {
  const { unnamedTypes } = await load('unnamed-types')
  t.same(unnamedTypes(program), [], 'export these from an entry point, or list them in scripts/api/unnamed-types.mjs')
})

t.test('importing the package starts nothing: a process that does only that has nothing open and ends', async (t) => {
  const entry = new URL('../../lib/index.js', import.meta.url).href
  // Module loading leaves file requests in flight briefly. Anything the import started would outlast them.
  const script = `await import(${JSON.stringify(entry)})
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve))
    const mine = process.getActiveResourcesInfo().filter((kind) => !['TTYWrap', 'PipeWrap', 'FSReqPromise', 'FSReqCallback', 'CloseReq', 'Immediate'].includes(kind))
    console.log(JSON.stringify(mine))`
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], {
    encoding: 'utf8',
    timeout: 20_000,
  })
  t.equal(status, 0, stderr)
  t.equal(stdout, '[]\n')
})
