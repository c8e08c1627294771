/**
 * Tests the tutorials that need only Node. `follow` types a page's commands into a real shell, and compares their output with the
 * page, ignoring whatever matches `varying`. test/system/docs/shop-tutorial.release.test.ts covers the shop tutorial.
 */
import { execFile, spawn } from 'node:child_process'
import { linkSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { page, read, root } from '../../support/documents.js'
import { freePort } from '../../support/ports.js'
import { follow, matchesOutput } from './reader.js'
import { Terminal } from './terminal.js'
import { unexplainedWarnings } from './warnings.js'

/** Shell functions that replace npm and npx. The package is symlinked instead of installed, so no registry is contacted. */
const npmAndNpx = `npm() { [ "$1" = install ]; }
npx() { [ "$1 $2" = "--no skein" ] && shift 2 && node node_modules/skein/dist/npm/cli.js "$@"; }`

t.jobs = 3
t.setTimeout(300_000)
const options = { timeout: 240_000, skip: process.platform === 'win32' && 'needs a POSIX shell' }

async function openTerminal(t: Test): Promise<{ terminals: Record<string, Terminal>; dir: string }> {
  const dir = mkdtempSync(join(tmpdir(), 'tutorial-'))
  mkdirSync(join(dir, 'node_modules'))
  symlinkSync(root, join(dir, 'node_modules', 'skein'))
  const shell = spawn('sh', { cwd: dir, env: { PATH: `${dirname(process.execPath)}:${process.env.PATH}` } })
  const terminal = new Terminal(shell)
  t.teardown(async () => {
    await terminal.type('jobs -p > jobs; kill -9 $(cat jobs); wait')
    shell.stdin.end()
    rmSync(dir, { recursive: true })
  })
  await terminal.type(npmAndNpx)
  return { terminals: { '': terminal }, dir }
}

t.test("the README's program, started three times on one host, forms a cluster", { ...options }, async (t) => {
  const { exampleOf, threeTerminals } = await import(pathToFileURL(join(root, 'scripts/release/tarball.mjs')).href)
  const { dir } = await openTerminal(t)
  const { file, program } = exampleOf(read('README.md'))
  writeFileSync(join(dir, file), program)
  const env = { PATH: `${dirname(process.execPath)}:${process.env.PATH}` }
  const { stdout } = await promisify(execFile)('sh', ['-ec', threeTerminals], { cwd: dir, env })
  t.match(stdout, /^a leads$/m)
  t.match(readFileSync(join(dir, 'a.log'), 'utf8'), /^join with skein:\S+\na leads\nthe service runs here\n/)
})

t.test('queue.md: three instances share their jobs, and exit on SIGTERM', { ...options }, async (t) => {
  const ports = [await freePort(), await freePort(), await freePort()]
  const text = page('start/queue').replace(/\b700([123])\b/g, (_, number) => String(ports[number - 1]))
  const { terminals, dir } = await openTerminal(t)
  await follow(t, text, { terminals, varying: [/mail \S+/g] })
  await terminals['']?.type('wait')
  const mails = readFileSync(join(dir, 'app.log'), 'utf8').match(/sends mail \d+/g) ?? []
  t.ok(new Set(mails).size >= 3)
})

t.test('app.md: three processes share their state, and outlive their leader', { ...options }, async (t) => {
  const { terminals, dir } = await openTerminal(t)
  const ports = [await freePort(), await freePort(), await freePort()]
  const text = page('start/app')
    .replace(/:700([123])/g, (_, number) => `:${ports[number - 1]}`)
    .replace(/:700\$\{number\}/, `:\${[${ports}][number - 1]}`)
  const cleanUp = text.indexOf('## 7. Clean up')
  const varying = [/\bapp[123]\b/g, /^[a-z0-9]{12}\b/g, /\d{4}-\S+Z/g]
  const transcript = await follow(t, text.slice(0, cleanUp), { terminals, varying })

  // The page's output is compared without the names, so what it says about them is checked here.
  const linesOf = (command: string) =>
    transcript
      .find(([typed]) => typed.includes(command))?.[1]
      .trim()
      .split('\n') ?? []
  t.strictSame(linesOf('kv get guests').sort(), ['app1', 'app2', 'app3'])
  const killed = `app${(await terminals['']?.type('echo $n'))?.output.trim()}`
  t.notMatch(
    linesOf('skein status').find((line) => line.startsWith('leader')),
    killed,
    'another process leads',
  )
  t.strictSame(linesOf('number 4'), [`${killed} is start number 4`])
  const reports = (): string[] => readFileSync(join(dir, 'app.log'), 'utf8').match(/(?<=report of ).*/g) ?? []
  const wait = `\n\n\`\`\`console\n$ [ "$(grep -c 'report of' app.log)" -gt ${reports().length} ] # repeat until the reports go on\n\`\`\``
  await follow(t, wait, { terminals })
  t.strictSame(reports(), [...new Set(reports())], 'no time has two reports')
  // The page's last command deletes the log, to which the processes write until they exit.
  linkSync(join(dir, 'app.log'), join(dir, 'kept.log'))
  await follow(t, text.slice(cleanUp), { terminals })
  t.strictSame(
    unexplainedWarnings(text, readFileSync(join(dir, 'kept.log'), 'utf8')),
    [],
    'the page explains each warning in app.log',
  )
})

t.test('raft.md prints what it shows', { ...options }, async (t) => {
  const { terminals, dir } = await openTerminal(t)
  await follow(t, page('start/raft'), { terminals })
  t.match(readFileSync(join(dir, 'lab.html'), 'utf8'), 'Why terms', 'the lab has the lesson that the page names')
})

t.test('simulation.md prints what it shows', { ...options }, async (t) => {
  t.ok((await follow(t, page('guides/simulation'), await openTerminal(t))).length >= 6)
})

t.test('output that differs from the page does not match', async (t) => {
  // The arguments are the page's lines, the real output, and the varying parts. `…` matches anything, and varying parts also
  // allow another order of lines.
  t.ok(matchesOutput(['a  b', 'c … e'], 'a b\nc d e\n', []))
  t.notOk(matchesOutput(['a', 'b'], 'b\na\n', []), 'another order')
  t.notOk(matchesOutput(['a'], 'a\nb\n', []), 'one more line')
  t.notOk(matchesOutput(['…', 'a', 'a'], 'b\na\n', [/x/g]), 'one line less')
  t.ok(matchesOutput(['h1 leads', 'h2 follows'], 'h1 follows\nh3 leads\n', [/h\d/g]))
})

t.test('a warning fails a page that does not quote it, even where the page leaves output out', { ...options }, async (t) => {
  const session = await openTerminal(t)
  const block = 'Run it:\n\n```console\n$ echo "warning: the disk is nearly full" >&2\n…\n```\n'
  await t.rejects(follow(t, block, session), /does not explain.*\n {2}warning: the disk is nearly full/s)
  await t.rejects(follow(t, `${block}\nIgnore \`warning: …\`.`, session), /does not explain/)
  await t.resolves(follow(t, `${block}\nIf you see \`warning: the disk is …\`, free some space.`, session))
  const others = ['skein: no quorum', '(node:12) SkeinWarning: a listener threw', 'h1: warning: low memory', 'WARNING: no key']
  t.strictSame(unexplainedWarnings('', [...others, 'note: no warning', '✔ done'].join('\n')), others)
})
