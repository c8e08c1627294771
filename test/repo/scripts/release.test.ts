/** Tests `npm run release` in a small git repository, whose build and tarball are stand-ins. */
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { read, root } from '../../support/documents.js'
import { needsPrograms } from '../../support/programs.js'

const options = { ...needsPrograms('git', 'sh'), timeout: 60_000 }
t.setTimeout(240_000)

const manifest = (reference: string) =>
  JSON.stringify({ name: 'skein', version: '0.10.0', scripts: { reference, api: 'true' } }, null, 2)
const versionFile = (version: string, level: number, releases: string) =>
  `export const releaseVersion = '${version}'\nexport const releaseLevel = ${level}\nconst firstReleases = [${releases}]\n`

/** Unless `changes` says otherwise, the build fails, so the command stops after it has edited the files. */
function createRepository(t: Test, changes: Record<string, string> = {}) {
  const top = mkdtempSync(join(tmpdir(), 'skein-release-'))
  t.teardown(() => rmSync(top, { recursive: true }))
  const dir = join(top, 'checkout')
  const outside = join(top, 'outside')
  mkdirSync(outside)
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(dir, path)), { recursive: true })
    writeFileSync(join(dir, path), text)
  }
  const packages = { '': { name: 'skein', version: '0.10.0' }, 'node_modules/other': { version: '0.10.0' } }
  const files = {
    'package.json': manifest('echo no compiler && exit 3'),
    'package-lock.json': JSON.stringify({ name: 'skein', version: '0.10.0', packages }, null, 2),
    'lib/base/version.ts': versionFile('0.10.0', 2, "'0.9.0', '0.10.0'"),
    'CHANGELOG.md': '# Changelog\n\n## 0.10.0 (unreleased)\n\n## 0.9.0 (2027-01-03)\n',
    'README.md': 'npm install ./skein-0.10.0.tgz, since 0.10.0',
    'examples/Dockerfile': 'COPY skein-0.10.0.tgz .',
    'test/support/earlier-releases.ts': "const commits = {\n  '0.9.0': 'abc',\n}\nexport const lastRelease = '0.9.0'\n",
    ...changes,
  }
  for (const [path, text] of Object.entries(files)) write(path, text)
  for (const path of ['scripts/release', 'scripts/test', '.gitignore'])
    cpSync(join(root, path), join(dir, path), { recursive: true })
  const env = { PATH: process.env.PATH, HOME: outside, TMPDIR: outside, npm_config_cache: outside }
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args], { cwd: dir, env, stdio: 'pipe' })
      .toString()
      .trim()
  for (const args of [['init'], ['add', '.'], ['commit', '-m', 'Begin']]) git(...args)
  return {
    outside,
    write,
    git,
    read: (path: string) => readFileSync(join(dir, path), 'utf8'),
    release: (...args: string[]) =>
      spawnSync(process.execPath, ['scripts/release/main.mjs', ...args], { cwd: dir, env, encoding: 'utf8' }),
  }
}

t.test('bad arguments and a dirty tree are refused before any change', options, async (t) => {
  const { release, git, write } = createRepository(t)
  const refuses = (args: string[], stderr: RegExp) => t.match(release(...args), { status: 1, stderr }, args.join(' '))
  refuses([], /one version or --next.*\nusage:/)
  refuses(['1.0.0', '--next'], /one version or --next/)
  refuses(['1.0.0', '--publish'], /Unknown option/)
  refuses(['1.0.0', '--node', 'new'], /--node takes a version/)
  for (const version of ['v1.0.0', '1.0', '1.01.0', '1.0.0-rc.1']) refuses([version], /is not a version/)
  refuses(['0.9.1'], /lower than 0\.10\.0/)
  refuses(['--next'], /no tag v0\.10\.0/)
  git('tag', 'v0.10.0')
  refuses(['0.10.0'], /already released/)
  refuses(['--next'], /skein-0\.10\.0\.tgz is missing/)
  t.equal(git('status', '--porcelain', '--ignored'), '')
  write('notes.txt', '')
  refuses(['0.11.0'], /Commit or stash them first:\n\?\? notes\.txt/)
})

t.test('the changelog of another release is not renamed', options, async (t) => {
  const { release } = createRepository(t, { 'CHANGELOG.md': '## 0.10.0 (2027-01-05)\n' })
  t.match(release('0.11.0'), { status: 1, stderr: /CHANGELOG\.md has no section for 0\.11\.0/ })
  t.match(release('0.10.0').stderr, 'no compiler', 'its own release can be repeated')
})

t.test('the version is set everywhere, and a failed step says how to undo that', options, async (t) => {
  const { release, read, git, outside } = createRepository(t)
  const stderr = /"Build, and generate the reference" failed.*exited with 3.*no compiler.*git restore \. && git clean -fd/s
  t.match(release('1.0.0'), { status: 1, stderr })
  t.match(read('package.json'), '"version": "1.0.0"')
  t.strictSame(read('package-lock.json').match(/\d+\.\d+\.\d+/g), ['1.0.0', '1.0.0', '0.10.0'])
  t.equal(read('lib/base/version.ts'), versionFile('1.0.0', 2, "'0.9.0', '1.0.0'"))
  t.match(read('CHANGELOG.md'), /\n## 1\.0\.0 \(\d{4}-\d\d-\d\d\)\n\n## 0\.9\.0 \(2027-01-03\)/)
  t.equal(read('README.md'), 'npm install ./skein-1.0.0.tgz, since 0.10.0')
  t.equal(read('examples/Dockerfile'), 'COPY skein-1.0.0.tgz .')
  t.strictSame(readdirSync(outside), [], "the home directory, npm's cache and the temporary directory stay empty")
  t.equal(git('tag'), '')
})

t.test('a feature level keeps its first release, and a new level gets this one', options, async (t) => {
  for (const [level, releases] of [
    [2, "'0.9.0', '0.10.0'"],
    [3, "'0.9.0', '0.10.0', '0.11.0'"],
  ] as const) {
    const { release, read, git } = createRepository(t, {
      'lib/base/version.ts': versionFile('0.10.0', level, "'0.9.0', '0.10.0'"),
    })
    git('tag', 'v0.10.0')
    release('0.11.0')
    t.equal(read('lib/base/version.ts'), versionFile('0.11.0', level, releases))
  }
})

t.test('existing fixtures are never overwritten', options, async (t) => {
  const { release, read } = createRepository(t, { 'package.json': manifest('true'), 'test/data/format-2.backup': 'released' })
  t.match(release('0.10.0'), { status: 1, stderr: /test\/data lacks format-2, format-2\.off-site, format-2\.json/ })
  t.equal(read('test/data/format-2.backup'), 'released')
})

t.test('--next makes the tagged release the last one, once', options, async (t) => {
  const { release, read, git, write } = createRepository(t, { 'CHANGELOG.md': '## 0.10.0 (2027-01-05)\n' })
  git('tag', 'v0.10.0')
  write('.releases/tested/skein-0.10.0.tgz', 'tarball')
  t.match(release('--next'), { status: 0 })
  t.match(
    read('test/support/earlier-releases.ts'),
    `'0.10.0': '${git('rev-parse', 'HEAD')}',\n}\nexport const lastRelease = '0.10.0'`,
  )
  t.equal(read('CHANGELOG.md'), '## Unreleased\n\n## 0.10.0 (2027-01-05)\n')
  git('commit', '-am', 'Start the next release')
  t.match(release('--next'), { status: 1, stderr: /already listed/ })
})

t.test('the README and the queue tutorial have the examples that test a tarball', async (t) => {
  const { exampleOf } = await import(pathToFileURL(join(root, 'scripts/release/tarball.mjs')).href)
  t.match(exampleOf(read('README.md')), { program: /createPeer/, file: 'cluster.mjs' })
  t.match(exampleOf(read('docs/start/queue.md')), { program: /createQueue/, script: /\nuntil .* '7003 sends mail'; do/ })
})
