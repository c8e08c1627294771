/**
 * Tests how `skein up` behaves under systemd, when root uses another user's data directory, and when npm replaces its files while
 * it runs.
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { createPeer } from '../../../../lib/index.js'
import { makeFoundingToken } from '../../../../lib/protocol/security/index.js'
import { eventually } from '../../../support/cluster.js'
import { cliMain } from '../../../support/engine-cli.js'
import { install } from '../../../support/installation.js'

const top = fs.mkdtempSync(join(tmpdir(), 'skein-host-'))
t.teardown(() => fs.rmSync(top, { recursive: true, force: true }))

function skein(line: string, env: NodeJS.ProcessEnv = {}): Promise<{ code: unknown; text: string }> {
  return new Promise((resolve) =>
    execFile(process.execPath, [cliMain, ...line.split(' ')], { cwd: top, env }, (error, out, err) =>
      resolve({ code: error?.code ?? 0, text: out + err }),
    ),
  )
}

function up(t: Test, line: string, env: NodeJS.ProcessEnv = {}, main = cliMain) {
  const args = [main, 'up', '--no-docker', ...line.split(' ')]
  const child = spawn(process.execPath, args, { cwd: top, env: { PATH: process.env.PATH, ...env } })
  const [peer, ended] = [{ text: '' }, once(child, 'close')]
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (peer.text += text))
  const stop = async (): Promise<void> => {
    child.kill()
    await ended
  }
  t.teardown(stop)
  const prints = (pattern: RegExp) => eventually(`the peer says ${pattern}`, async () => pattern.test(peer.text))
  return Object.assign(peer, { ended, stop, prints })
}

t.test('systemd is notified when a peer has started or is waiting for others, but not when it fails to start', async (t) => {
  const bin = join(top, 'bin')
  fs.mkdirSync(bin)
  fs.writeFileSync(join(bin, 'systemd-notify'), '#!/bin/sh\necho "$@" >>"$NOTIFY_SOCKET"\n', { mode: 0o755 })
  const under = (name: string) => ({ PATH: `${bin}:${process.env.PATH}`, NOTIFY_SOCKET: join(top, `${name}.told`) })
  const notified = (name: string) => eventually('systemd is told', async () => fs.readFileSync(join(top, `${name}.told`), 'utf8'))
  const founder = up(t, '--dir founder', under('founder'))
  const waiting = up(t, `--dir waiting --expect 3 --join skein://${makeFoundingToken()}@127.0.0.1:1`, under('waiting'))
  const rejected = up(t, '--dir refused --join skein://SKN-1-abc@127.0.0.1:1', under('refused'))
  t.equal(await notified('founder'), '--ready\n')
  t.match(await skein('service create --name env --dir founder --detach -- env'), { code: 0 }, 'commands work by then')
  await founder.prints(/bootstrapped a new cluster/)
  const lines = await eventually(
    'the task has run',
    async () => /SKEIN_TASK.*/s.exec((await skein('service logs env --dir founder')).text)?.input,
  )
  t.notMatch(lines, 'NOTIFY_SOCKET')
  t.equal(await notified('waiting'), '--ready\n')
  t.notMatch(waiting.text, /is a manager/)
  t.same([(await rejected.ended)[0], fs.existsSync(join(top, 'refused.told'))], [2, false])
})

t.test(
  "root leaves no file of its own in another user's directory",
  { skip: process.getuid?.() !== 0 && 'not root' },
  async (t) => {
    const [env, dir, owner] = [{ SKEIN_PASSPHRASE: 'a long passphrase' }, join(top, 'owned'), 424]
    const source = up(t, '--dir source')
    await source.prints(/is a manager/)
    await skein('backup saved --dir source', env)
    await source.stop()
    fs.mkdirSync(dir)
    fs.chownSync(dir, owner, owner)
    const ofRoot = () =>
      fs.readdirSync(dir, { recursive: true }).filter((name) => fs.lstatSync(join(dir, `${name}`)).uid !== owner)
    const rejection = { code: 1, text: /ERR_SKEIN_DIR_UNUSABLE: .*belongs to the user with id 424.*sudo -u/ }
    t.match(await skein('up --no-docker --dir owned'), rejection)
    // Each command with its expected exit code.
    const lines = [
      ['restore saved --dir owned', 0],
      ['restore saved --dir owned', 1],
      ['raft verify owned', 0],
      ['raft dump owned', 0],
      ['lock --dir owned', 0],
      ['unlock --dir owned', 0],
      ['fence --dir owned', 0],
      ['up --no-docker --dir owned', 1],
    ] as const
    for (const [line, code] of lines) {
      const outcome = await skein(line, env)
      t.same([outcome.code, ofRoot()], [code, []], line, { outcome })
    }
    const warnings: string[] = []
    const logger = { debug() {}, info() {}, error() {}, warn: (_: unknown, text: string) => void warnings.push(text) }
    await (await createPeer({ dir, logger })).stop()
    t.match(warnings.join('\n'), /belongs to the user with id 424/, 'the library warns, and runs')
  },
)

t.test(
  'root can start and restart a peer in a new directory owned by a regular user',
  { skip: process.getuid?.() !== 0 && 'not root' },
  async (t) => {
    fs.mkdirSync(join(top, 'mounted'))
    fs.chownSync(join(top, 'mounted'), 1_000, 1_000)
    for (const start of ['first', 'second']) {
      const peer = up(t, '--dir mounted')
      t.ok(await peer.prints(/is a manager/), start)
      await peer.stop()
    }
  },
)

t.test('a worker whose files are replaced keeps its task, asks for a restart, and is promoted after it', async (t) => {
  await using manager = await createPeer({ name: 'm', dir: join(top, 'm') })
  // Makes a private installation of skein, whose files the test can delete as an npm upgrade would.
  const main = install(join(top, 'package'))
  const start = async () => up(t, `--dir w --name w --join ${await manager.invite('worker')}`, {}, main)
  const worker = await start()
  await worker.prints(/is a worker/)
  const common = { placement: { constraints: ['node.name==w'] } }
  await manager.services.create({ name: 'calm', ...common, task: { command: ['sleep', '600'] } })
  const calm = async () => (await manager.tasks.list({ service: 'calm' })).items.map(({ id, observed }) => `${id} ${observed}`)
  const before = await eventually('the task runs', async () => (await calm()).find((each) => each.endsWith(' running')))
  fs.rmSync(dirname(main), { recursive: true })

  const titles = async () => (await manager.problems()).items.map(({ title }) => title)
  await eventually('the problem is listed', async () => (await titles()).includes('The peer of w needs a restart'))
  await t.rejects(manager.nodes.promote('w'), { code: 'ERR_SKEIN_REPLACED', message: /peer of w .*restart/ })
  fs.mkdirSync(join(top, 'app'))
  fs.writeFileSync(join(top, 'app/run.sh'), 'sleep 600')
  await skein('service create --name app --dir m --files app --constraint node.name==w --detach -- sh run.sh')
  const reasons = async () => (await manager.tasks.list({ service: 'app' })).items.map(({ why }) => why).join()
  await eventually('a task that needs more code asks for a restart', async () =>
    /files were replaced.*restart/.test(await reasons()),
  )
  t.same(await calm(), [before])

  await worker.stop()
  install(join(top, 'package'))
  await (await start()).prints(/is a worker/)
  await eventually('the promotion is accepted', () => manager.nodes.promote('w'))
  await eventually('it is a manager', async () => (await manager.nodes.get('w')).role === 'manager')
  await eventually('the problem ends', async () => !(await titles()).includes('The peer of w needs a restart'))
})
