/** Runs the README's terminals as written, each in a shell of its own. Only the port differs, because 8080 may be taken. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { read, root } from '../documents.js'
import { eventually } from '../support/engine.js'
import { unusedPort } from '../support/reach.js'

const skip = ['bash', 'curl'].some((program) => spawnSync(program, ['--version']).error) && 'needs bash and curl'

t.test('the quick start on the command line ends at a URL that answers', { skip, timeout: 300_000 }, async (t) => {
  const [, section = ''] = /## Quick start on the command line\n(.*?)\n## /s.exec(read('README.md')) ?? []
  const [first = '', second = '', third = ''] = [...section.matchAll(/```console\n(.*?)```/gs)].map(([, lines]) => lines)
  const cwd = join(t.testdir({ 'a clone': {} }), 'a clone')
  for (const name of ['dist', 'examples']) symlinkSync(join(root, name), join(cwd, name))
  const port = String(await unusedPort())
  // A DOCKER_HOST that names no socket keeps the peers away from this machine's engine.
  const env = { PATH: `${dirname(process.execPath)}:${process.env.PATH}`, WEB_PORT: port, DOCKER_HOST: 'none' }
  const open = (lines: string) => {
    const script = `shopt -s expand_aliases; set -e; trap : INT\n${lines.replace(/^\$ /gm, '').replaceAll('8080', port)}`
    const shell = spawn('bash', ['-c', script], { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
    const terminal = { out: '', err: '', ended: once(shell, 'close') }
    shell.stdout.on('data', (chunk) => (terminal.out += chunk))
    shell.stderr.on('data', (chunk) => (terminal.err += chunk))
    const interrupt = async (): Promise<unknown> => {
      if (shell.exitCode === null && shell.pid !== undefined) process.kill(-shell.pid, 'SIGINT')
      return (await terminal.ended)[0]
    }
    const prints = (words: string) => eventually(words, () => terminal.out.includes(words) || shell.exitCode !== null)
    return Object.assign(terminal, { interrupt, prints })
  }
  const opened: ReturnType<typeof open>[] = []
  try {
    for (const [lines, words] of [
      [first, 'is a manager'],
      [second, 'is a worker'],
    ] as const) {
      const peer = open(lines)
      opened.unshift(peer)
      await peer.prints(words)
      t.match(peer.out, words, peer.err)
    }
    const operator = open(third)
    t.equal((await operator.ended)[0], 0, operator.err)
    t.match(operator.out, `demo_web: http://127.0.0.1:${port}\n`)
    t.match(operator.out, /\n\{"service":"[^\n]*"path":"\/"[^\n]*\}$/)
  } finally {
    for (const peer of opened) t.equal(await peer.interrupt(), 0, 'Ctrl-C stops the peer')
  }
})
