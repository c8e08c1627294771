/**
 * Tests that no edit is lost when three instances of an app all get SIGTERM. One of them owns 100 rooms of examples/rooms, and another
 * holds a lock and writes when its signal aborts. Each round stores its number.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import t from 'tap'
import { makeFoundingToken } from '../../../lib/index.js'
import { freshDir } from '../../support/cluster.js'
import { freePorts } from '../../support/ports.js'

const rounds = 20

t.setTimeout(1_500_000)
t.test(`${rounds} stops lose nothing`, { timeout: 1_500_000 }, async (t) => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const join = `skein://${makeFoundingToken()}@${addresses.join()}`
  const peers = addresses.map((listen) => ({ join, listen, dir: freshDir(t), expect: 3 }))
  for (let round = 1; round <= rounds + 1; round++) {
    // The roles rotate, and every other pair of rounds uses threads.
    const apps = peers.map((peer, at) => {
      const order = { peer: { ...peer, thread: round % 4 > 1 }, round, role: ['rooms', 'lock', 'idle'][(at + round) % 3] }
      const child = fork(new URL('rooms/peer-process.js', import.meta.url), [JSON.stringify(order)])
      t.teardown(() => child.kill('SIGKILL'))
      return { child, ready: once(child, 'message'), exited: once(child, 'exit') }
    })
    const found = (await Promise.all(apps.map(({ ready }) => ready))).flatMap(([numbers]) => numbers)
    t.strictSame([found.length, new Set(found)], [101, new Set([round - 1])], `start ${round} finds the last edits`)
    for (const { child } of apps) child.kill('SIGTERM')
    t.strictSame(await Promise.all(apps.map(async ({ exited }) => (await exited)[0])), [0, 0, 0])
  }
})
