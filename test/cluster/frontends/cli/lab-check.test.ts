/**
 * Tests `skein lab new` and `skein lab check`, which grades a student's Raft implementation, or a link to their solution of a
 * Raft lab challenge. `plain` is the source of a correct Raft, and `edited` injects bugs into it by replacing text.
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import type { StageResult } from '../../../../lib/lab/grader/report.js'
import { edited, plain } from '../../../simulation/lab/grader/rafts.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

const cli = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))
const slow = { timeout: 120_000 }

async function lab(cwd: string, ...args: string[]) {
  const deps = fakeDeps({ cwd })
  const code = await run(deps, '', 'lab', ...args)
  return { code, out: deps.out(), err: deps.err() }
}

t.test('lab new writes a starter, and never overwrites a file', async (t) => {
  const dir = t.testdir()
  t.match(await lab(dir, 'new'), { code: 0, out: 'skein lab check raft.mjs' })
  t.match(readFileSync(join(dir, 'raft.mjs'), 'utf8'), 'export class Raft')
  t.match(await lab(dir, 'new'), { code: 2, err: 'raft.mjs exists already' })
})

t.test('the packaged command passes a correct Raft, also in a folder of CommonJS', slow, async (t) => {
  const cwd = t.testdir({ 'raft.js': plain, 'package.json': '{"type":"commonjs"}' })
  const args = [cli, 'lab', 'check', 'raft.js', '--stage', 'snapshots', '--seeds', '6', '--format', 'json']
  const stdout = await new Promise<string>((done, fail) =>
    execFile(process.execPath, args, { cwd }, (error, out) => (error ? fail(error) : done(out))),
  )
  t.strictSame(JSON.parse(stdout), {
    file: 'raft.js',
    passed: true,
    stagesPassed: 1,
    stages: [{ stage: 'snapshots', passed: true, failure: null }],
  })
})

t.test('state that survives a crash in a variable of the module does not pass', slow, async (t) => {
  const cheat = edited(
    `const kept = new Map()\n${plain}`,
    ['Object.assign(this, host.load())', 'if (host.load()) Object.assign(this, JSON.parse(kept.get(host.id) ?? "{}"))'],
    ['this.host.store({', 'kept.set(this.host.id, JSON.stringify({'],
    ['snapshot })\n', 'snapshot })); this.host.store({})\n'],
  )
  const dir = t.testdir({ 'raft.mjs': cheat, 'raft.cjs': `${cheat.replace('export class', 'class')}\nmodule.exports = { Raft }` })
  for (const file of ['raft.mjs', 'raft.cjs'])
    t.match(await lab(dir, 'check', file, '--stage', 'persistence', '--seeds', '2'), { code: 1, out: /module-level or static/ })
})

t.test('a file in UTF-16, as PowerShell writes it, is graded, and its syntax errors have their line', slow, async (t) => {
  const wide = (text: string): Buffer => Buffer.from(`\uFEFF${text}`, 'utf16le')
  const dir = t.testdir({ 'raft.mjs': wide(plain), 'broken.mjs': wide('// one\nexport class Raft { ) }\n') })
  t.match(await lab(dir, 'check', 'raft.mjs', '--stage', 'election', '--seeds', '2'), { code: 0 })
  t.match(await lab(dir, 'check', 'broken.mjs', '--stage', 'election'), { code: 1, out: /SyntaxError.*at broken\.mjs:2/ })
})

t.test(
  'a failure prints its events and how to replay it, and escapes control codes in the output of the student',
  slow,
  async (t) => {
    const dir = t.testdir({
      // Removing `isFree` lets a server vote twice in one term.
      'my raft.mjs': edited(plain, ['&& isFree', ''], ['this.currentTerm++', "this.currentTerm++; console.log('\\x1b[2J')"]),
    })
    const { code, out } = await lab(dir, 'check', 'my raft.mjs', '--stage', 'election')
    t.equal(code, 1)
    t.match(
      out,
      /\| \^\[\[2J\n.*Mistake: S3 votes for S2.*Broken: Election Safety.*check 'my raft.mjs' --stage election --seed 2\n/s,
    )
  },
)

t.test('a file that exhausts time or memory fails its stage, and the grader goes on', slow, async (t) => {
  const dir = t.testdir({
    'greedy.mjs': edited(
      plain,
      ['Object.assign(this, host.load())', 'if (host.load()) for (const kept = []; ; ) kept.push(Buffer.alloc(1e7, 1))'],
      ['takeSnapshot(index, data) {', 'takeSnapshot(index, data) { for (;;);'],
    ),
    'broken.mjs': 'export class Raft {\n  oops(\n}\n',
  })
  const failuresOf = async (file: string) => {
    const { code, out } = await lab(dir, 'check', file, '--seed', '1', '--format', 'json')
    t.equal(code, 1)
    return (JSON.parse(out) as { stages: StageResult[] }).stages.map(
      ({ failure }) => failure && `${failure.property}: ${failure.message}`,
    )
  }
  t.match(await failuresOf('greedy.mjs'), [
    null,
    null,
    /^memory: .* in constructor on S3$/,
    /^time: takeSnapshot on S1 has not returned/,
  ])
  t.match(await failuresOf('broken.mjs'), Array(4).fill(/^load: SyntaxError: .* at broken\.mjs:3$/))
})

t.test('no process outlives a grader that is killed', slow, async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close())
  const connects = `require('net').connect(${(server.address() as AddressInfo).port}, '127.0.0.1')`
  const cwd = t.testdir({
    'raft.mjs': `import { execFileSync } from 'node:child_process'\nexecFileSync(process.execPath, ['-e', ${JSON.stringify(connects)}])`,
  })
  const grader = spawn(process.execPath, [cli, 'lab', 'check', 'raft.mjs'], { cwd, stdio: 'ignore' })
  const [socket] = (await once(server, 'connection')) as [Socket]
  grader.kill('SIGKILL')
  t.strictSame(await once(socket.resume(), 'close'), [false], "the student's own child has ended with the process group")
})

t.test('a link is solved, unsolved or invalid, and wrong usage is refused', async (t) => {
  const dir = t.testdir({ 'raft.mjs': plain })
  // A link holds a script of `time:action:server` steps. Server 1 is elected first. The challenge of having two leaders is solved
  // by partitioning it (`split`), and letting server 2 time out.
  const link = (script: string) =>
    `http://127.0.0.1:7238/#seed=1&servers=3&script=0:hold,0:timeout:1,${script}&challenge=two-leaders`
  t.match(await lab(dir, 'check', link('400:split:1,400:timeout:2')), { code: 0, out: '✔ solved (two-leaders)' })
  t.match(await lab(dir, 'check', link('400:split:1'), '--format', 'json'), {
    code: 1,
    out: '{"passed":false,"outcome":"unsolved"',
  })
  t.match(await lab(dir, 'check', 'raft.mjs', '--challenge', 'two-leaders'), { code: 2, out: '✖ invalid: No link found' })
  for (const flags of [[], ['--challenge', 'two-leaders']])
    t.match(await lab(dir, 'check', ...flags, '--', ''), { code: 2, out: '✖ invalid: No link found' })
  t.match(await lab(dir, 'check', '#script=0:explode'), { code: 2, out: '✖ invalid' })
  t.match(await lab(dir, 'check', link('400:split:1'), '--course', 'none.yaml'), { code: 2, err: 'none.yaml' })
  t.match(await lab(dir, 'check', link('400:split:1'), '--seed', '1'), { code: 2, err: 'applies to a file' })
  t.match(await lab(dir, 'check', 'none.mjs'), { code: 2, err: 'cannot read none.mjs' })
  t.match(await lab(dir, 'check', '.'), { code: 2, err: 'not a regular file' })
  t.match(await lab(dir, 'check', 'raft.mjs', '--trace'), { code: 2, err: 'needs --stage and --seed' })
})
