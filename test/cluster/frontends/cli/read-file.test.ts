/**
 * Tests CLI commands whose input file is a named pipe, which may block for ever. `run` executes the CLI in this process with a
 * fake cluster and clock, and returns the exit code.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { exitCodes } from '../../../../lib/frontends/cli/exit-codes.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { needsPrograms } from '../../../support/programs.js'

const noPipes = process.platform === 'win32' ? 'no named pipes here' : needsPrograms('mkfifo').skip
const cli = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))

/** A directory with a named pipe in it. */
function withPipe(t: { testdir(files: Readonly<Record<string, never>>): string }, name: string): string {
  const cwd = t.testdir({})
  execFileSync('mkfifo', [join(cwd, name)])
  return cwd
}

t.test('a pipe is read to its end, however late its writer comes', { skip: noPipes }, async (t) => {
  const deps = fakeDeps({ cwd: withPipe(t, 'late') })
  const code = run(deps, 'secret create key late')
  await printsWaiting(deps, 'late')
  await writeFile(join(deps.cwd, 'late'), 'hunter2')
  t.equal(await code, exitCodes.done, deps.err())
  t.match(deps.state.calls, [{ method: 'secrets.create', args: ['key', 'hunter2', {}] }])
})

for (const line of [
  'secret create key none',
  'config create app none',
  'stack deploy shop -c none',
  'service create --name web --env-file none -- true',
]) {
  t.test(
    `${line}: a pipe that nobody writes to is reported, and SIGINT ends the wait`,
    {
      skip: noPipes,
    },
    async (t) => {
      const deps = fakeDeps({ cwd: withPipe(t, 'none') })
      const code = run(deps, line)
      await printsWaiting(deps, 'none')
      deps.signal('SIGINT')
      t.equal(await code, exitCodes.interrupted)
      t.match(deps.err(), /waiting for .*none: it is a pipe/)
      t.strictSame(deps.state.calls, [])
    },
  )
}

t.test('a process that waits for a pipe exits after --timeout', { skip: noPipes }, async (t) => {
  const cwd = withPipe(t, 'none')
  const args = [cli, 'config', 'create', 'app', 'none', '--connect', 'skein://x@127.0.0.1:1', '--timeout', '100ms']
  const { status, stderr, signal } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8', timeout: 60_000 })
  t.equal(signal, null, 'it did not have to be killed')
  t.equal(status, exitCodes.timedOut, stderr)
})

/** Advances the fake clock until the command prints that it is waiting for this file. */
async function printsWaiting(deps: ReturnType<typeof fakeDeps>, name: string): Promise<void> {
  while (!deps.err().includes(`${name}: it is a pipe`)) {
    deps.clock.advance(500)
    await new Promise((resolve) => setImmediate(resolve))
  }
}
