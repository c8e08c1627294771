/** Runs the terminals of docs/start/processes.md as written. Only the port differs, because 8080 may be taken. */
import t from 'tap'
import { page } from '../documents.js'
import { freePort } from '../support/ports.js'
import { consoleBlocks, skip, type Terminal, terminalsOf } from './terminals.js'

t.test('the quick start with processes ends at a URL that answers', { skip, timeout: 300_000 }, async (t) => {
  const port = String(await freePort())
  const [first = '', second = '', third = ''] = consoleBlocks(page('start/processes').replaceAll('8080', port))
  // A DOCKER_HOST that names no socket keeps the peers away from this machine's engine.
  const open = terminalsOf(t, { WEB_PORT: port, DOCKER_HOST: 'none' })
  const opened: Terminal[] = []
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
    t.equal(await operator.exitCode, 0, operator.err)
    t.match(operator.out, `demo_web: http://127.0.0.1:${port}\n`)
    t.match(operator.out, /\n\{"service":"[^\n]*"path":"\/"[^\n]*\}$/)
  } finally {
    for (const peer of opened) t.equal(await peer.interrupt(), 0, 'Ctrl-C stops the peer')
  }
})
