/**
 * Tests the advice that the CLI and the API give when a user runs a container but no node has Docker. `run` executes the CLI in
 * this process, and `fakeDeps` captures its output. `pass(ms)` advances virtual time.
 */
import { existsSync } from 'node:fs'
import t from 'tap'
import { inlineDriver } from '../../../lib/index.js'
import { fakeDeps, run } from '../../support/cli/fake-deps.js'
import { clock, connect, eventually, pass, startPeer } from '../support.js'

const advice =
  /install Docker on a node and restart its peer, or run plain processes, as with skein service create .* the tutorial (.*processes\.md)/

t.test('without Docker, a container waits, and its user learns why and what to do', async (t) => {
  const peer = await startPeer(t, { listen: '127.0.0.1:0' })
  const env = { SKEIN_CONNECT: await peer.invite('manager') }
  const terminal = () => fakeDeps({ env, clock, connect })

  const waiting = terminal()
  let exitCode: number | undefined
  const ended = run(waiting, 'run --name web nginx').then((code) => (exitCode = code))
  await eventually('the command prints', async () => waiting.err() !== '')
  t.match(waiting.err(), /^warning: no node has Docker, so web waits until one does\n/)
  t.ok(existsSync(advice.exec(waiting.err())?.[1] ?? ''), 'it names a tutorial that exists')
  await pass(30_000)
  t.equal(exitCode, undefined, 'it keeps waiting')
  t.match((await peer.problems()).items, [{ remedy: advice }], "the dashboard's advice")
  t.match(await peer.services.plan({ name: 'db', task: { image: 'postgres' } }), { unplaced: { remedy: advice } })
  waiting.signal('SIGINT')
  await ended

  const detached = terminal()
  t.equal(await run(detached, 'run --detach nginx'), 0)
  t.match(detached.err(), advice)

  const process = terminal()
  t.equal(await run(process, 'service create --detach -- sleep 1'), 0)
  t.equal(process.err(), '', 'a process needs no Docker')

  await startPeer(t, { join: await peer.invite('worker'), drivers: [{ ...inlineDriver({ functions: {} }), name: 'docker' }] })
  await eventually('both are ready', async () => (await peer.nodes.list()).items.every(({ state }) => state === 'ready'))
  const withDocker = terminal()
  t.equal(await run(withDocker, 'run --name proxy --detach nginx'), 0)
  t.notMatch(withDocker.err(), /no node has Docker/, 'one node with Docker is enough')
})
