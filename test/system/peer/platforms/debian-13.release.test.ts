/**
 * Runs the README's commands as a new user would: in a fresh clone on a minimal Debian 13, without root, on the newest Node
 * versions. Only npm's installs can reach a network. scripts/debian-13.sh builds and enters the system.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { blocks, read, root } from '../../../support/documents.js'
import { downloadEnv } from '../../../support/download-env.js'
import { needsPrograms } from '../../../support/programs.js'

const { installNode }: { installNode(version: string): Promise<string> } = await import(
  new URL('../../../../../scripts/test/node-versions.mjs', import.meta.url).href
)

const script = join(root, 'scripts/debian-13.sh')
const { name, version } = JSON.parse(read('package.json')) as { readonly name: string; readonly version: string }
const timeout = 3_000_000
/** A fresh clone lacks the files of other projects, a kernel may lack IPv6, and Node 26.0 lacks `node:ffi`. All else must run. */
const maySkip = (reason: string, node: string): boolean =>
  /\.\.\/shared\/|IPv6/.test(reason) || (node === '26.0.0' && reason.includes('node:ffi'))

t.setTimeout(timeout)
// `installNode` runs npm in this process's environment.
Object.assign(process.env, downloadEnv.NODE_EXTRA_CA_CERTS && { NODE_EXTRA_CA_CERTS: downloadEnv.NODE_EXTRA_CA_CERTS })

t.test("the README's commands pass on Debian 13", { timeout, skip: blocker() }, async (t) => {
  const system = mkdtempSync(join(tmpdir(), 'skein-debian-'))
  t.teardown(() => rmSync(system, { recursive: true, force: true }))
  await run('build', system)
  const offline = (commands: string) => run('offline', system, commands)
  const online = (commands: string) => run('online', system, commands)
  t.match(await offline('cat /etc/debian_version; id -un; ls /sys/class/net'), /^13\.\d+\nuser\nlo\n$/)

  for (const major of ['26.0.0', '26'])
    await t.test(`Node ${major}`, { timeout }, async (t) => {
      copyFileSync(await installNode(major), join(system, 'usr/local/bin/node'))
      const [clone, project] = [`skein-${major}`, `project-${major}`]
      const home = join(system, 'home/user')
      cloneInto(join(home, clone))
      mkdirSync(join(home, project))
      writeFileSync(join(home, project, 'cluster.mjs'), blocks(read('README.md'), 'js')[0] ?? '')
      execFileSync('chroot', [system, 'chown', '-R', 'user:', '/home/user'])
      t.match(await offline('node --version'), new RegExp(`^v${major}\\b`))
      await online(`cd ${clone} && npm ci`)

      await t.test('the demo recovers from the loss of its leader', { timeout }, async (t) => {
        const output = await offline(`cd ${clone} && npm start -- --script`)
        t.match(output, 'a new leader takes writes after the leader was killed')
      })

      await t.test('npm test passes', { timeout }, async (t) => {
        const output = await offline(`cd ${clone} && npm test`)
        t.match(output, /^[1-9]\d* passed, 0 failed/m)
        const skips = output.match(/^skipped \d+: .*/gm) ?? []
        t.strictSame(
          skips.filter((reason) => !maySkip(reason, major)),
          [],
        )
      })

      await t.test("the README's program runs from the tarball", { timeout }, async (t) => {
        await offline(`cd ${clone} && npm pack --pack-destination ../${project}`)
        await online(`cd ${project} && npm install --prefix . ./${name}-${version}.tgz`)
        const { threeTerminals } = await import(pathToFileURL(join(root, 'scripts/release/tarball.mjs')).href)
        writeFileSync(join(home, project, 'terminals.sh'), threeTerminals)
        t.match(await offline(`cd ${project} && sh -e terminals.sh`), /^a leads$/m)
      })
    })
})

/** The reason to skip, or false. */
function blocker(): string | false {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'building Debian 13 needs root on Linux'
  const { skip } = needsPrograms('mmdebstrap', 'apt-get', 'git', 'unshare', 'ip')
  if (skip) return skip
  if (spawnSync('git', ['rev-parse', 'HEAD'], { cwd: root }).status !== 0) return 'needs a git checkout to clone'
  if (spawnSync('unshare', ['--mount', '--net', '--pid', '--fork', 'true']).status !== 0)
    return 'this machine allows no new namespaces'
  return (
    spawnSync(join(root, 'scripts/debian-mirror.sh')).status !== 0 &&
    'needs a Debian mirror in the apt sources; run apt-get update'
  )
}

/** Resolves to the script's stdout and stderr. Rejects with them if it fails. */
async function run(...args: readonly string[]): Promise<string> {
  const child = spawn(script, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text) => (output += text))
  const [code, signal] = await once(child, 'close')
  if (code !== 0) throw new Error(`${args.at(-1)} exited with ${code ?? signal}:\n${output}`)
  return output
}

/** Uncommitted changes of tracked files are included, so that a fix can be tried before it is committed. */
function cloneInto(dir: string): void {
  // With hard links, giving the clone to the user would also change the owner of the checkout's own objects.
  execFileSync('git', ['clone', '--quiet', '--no-hardlinks', root, dir], { stdio: 'pipe' })
  const changes = execFileSync('git', ['diff', '--binary', 'HEAD'], { cwd: root, maxBuffer: Number.POSITIVE_INFINITY })
  if (changes.length > 0) execFileSync('git', ['apply'], { cwd: dir, input: changes })
}
