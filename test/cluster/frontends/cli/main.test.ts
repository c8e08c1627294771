/** Tests the built CLI, `npm/cli.js`, as a real child process. */
import { execFile, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import t from 'tap'
import { makeFoundingToken } from '../../../../lib/protocol/security/index.js'
import { eventually } from '../../../support/cluster.js'

const main = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))

function skein(
  ...args: readonly string[]
): Promise<{ readonly code: unknown; readonly stdout: string; readonly stderr: string }> {
  return new Promise((resolve) => {
    const env = { PATH: process.env.PATH, SKEIN_DIR: t.testdirName }
    execFile(process.execPath, [main, ...args], { env }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    )
  })
}

t.test('help, version and failures exit with the right code and complete output', async (t) => {
  const [help, version, usage, nowhere] = await Promise.all([
    skein('--help'),
    skein('--version'),
    skein('nod'),
    skein('node', 'ls', '--format', 'json'),
  ])
  t.match(help, { code: 0, stdout: /130 +interrupted/, stderr: '' })
  t.match(version, { code: 0, stdout: /^\d+\.\d+\.\d+\n$/ })
  t.match(usage, { code: 2, stdout: '', stderr: /Did you mean node/ })
  t.equal(nowhere.code, 2)
  t.match(JSON.parse(nowhere.stdout), { error: { code: 'ERR_SKEIN_INVALID_OPTION' } })
})

// A join string contains a secret token, which `ps` would show to other users.
t.test(
  'the join string of a peer that runs is not in the list of processes',
  { skip: process.platform !== 'linux' && 'no /proc' },
  async (t) => {
    // The peer waits for two other peers that never start.
    const join = `skein://${makeFoundingToken()}@127.0.0.1:1`
    const args = [main, 'up', '--dir', t.testdir(), '--listen', '127.0.0.1:0', '--expect', '3', '--join', join]
    const child = spawn(process.execPath, args, { stdio: 'ignore' })
    t.teardown(() => child.kill('SIGKILL'))
    const commandLine = (): string => readFileSync(`/proc/${child.pid}/cmdline`, 'utf8')
    // The list is empty while the kernel still starts the program.
    await eventually('its title stands in place of the arguments', async () => commandLine().startsWith('skein'))
    t.match(commandLine(), /^skein up\0*$/)
    t.equal(child.exitCode, null, 'and it runs')
  },
)

t.test('--help does not load the WebSocket, LevelDB, YAML or MessagePack libraries', async (t) => {
  // Every module the program loads is written to stderr.
  const dir = t.testdir({
    'hooks.mjs': `import { writeSync } from 'node:fs'
      export const load = (url, context, next) => { writeSync(2, url + '\\n'); return next(url, context) }`,
    'start.mjs': `import { register } from 'node:module'; register('./hooks.mjs', import.meta.url)`,
  })
  const loaded = await new Promise<string>((resolve) => {
    const args = ['--import', pathToFileURL(join(dir, 'start.mjs')).href, main, '--help']
    execFile(process.execPath, args, (_error, _stdout, stderr) => resolve(stderr))
  })
  t.match(loaded, /\/commander\b/, 'the hooks see what is loaded')
  t.notMatch(loaded, /\/(ws|classic-level)\b/)
  // The bundler writes the path of each bundled module into a comment.
  for (const url of loaded.split('\n').filter((each) => each.startsWith('file:')))
    t.notOk(/^\/\/ node_modules\/(yaml|msgpackr)\//m.test(readFileSync(new URL(url), 'utf8')), url)
})
