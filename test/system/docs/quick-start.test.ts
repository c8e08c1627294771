/**
 * Runs the console blocks of docs/start/processes.md as written, each in its own shell. Only the port differs, because 8080 may
 * be taken.
 */
import t from 'tap'
import { unexplainedWarnings } from '../../repo/tutorials/warnings.js'
import { page } from '../../support/documents.js'
import { freePort } from '../../support/ports.js'
import { consoleBlocks, skip, type Terminal, terminalsOf } from '../frontends/cli/terminals.js'

t.test('the process quick start ends with a working URL', { skip, timeout: 300_000 }, async (t) => {
  const port = String(await freePort())
  const text = page('start/processes').replaceAll('8080', port)
  const [first = '', second = '', third = ''] = consoleBlocks(text)
  // A DOCKER_HOST that names no socket keeps the peers away from this machine's engine.
  const open = terminalsOf(t, { WEB_PORT: port, DOCKER_HOST: 'none' })
  const opened: Terminal[] = []
  const finished: Terminal[] = []
  try {
    for (const [lines, message] of [
      [first, 'is a manager'],
      [second, 'is a worker'],
    ] as const) {
      const peer = open(lines)
      opened.unshift(peer)
      await peer.prints(message)
      t.match(peer.out, message, peer.err)
    }
    const operator = open(third)
    finished.push(operator)
    t.equal(await operator.exitCode, 0, operator.err)
    t.match(operator.out, `demo_web: http://127.0.0.1:${port}\n`)
    t.match(operator.out, /\n\{"service":"[^\n]*"path":"\/"[^\n]*\}$/)

    // The remaining commands are inline code in the page's prose.
    t.equal(await opened[0]?.interrupt(), 0, 'Ctrl-C stops the worker')
    const commands = [...text.matchAll(/`(skein (?:service|events|stack)[^`\n]*)`/g)].map(([, command]) => command)
    const again = 'until skein events | grep -q "moved: from w1 to m1"; do sleep 0.2; done'
    const rest = open([...third.split('\n').slice(0, 2), again, ...commands].join('\n'))
    finished.push(rest)
    t.equal(await rest.exitCode, 0, rest.err)
    t.match(rest.out, /demo_web\.8 .* m1 .*running.*task demo_web\.\d moved: from w1 to m1.*demo_web removed/s)
  } finally {
    for (const peer of opened) t.equal(await peer.interrupt(), 0, 'Ctrl-C stops the peer')
  }
  for (const { out } of opened) t.match(out, 'found no Docker')
  const output = [...opened, ...finished].flatMap(({ out, err }) => [out, err]).join('\n')
  t.strictSame(unexplainedWarnings(text, output), [], 'the page explains each warning')
})
