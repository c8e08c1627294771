/**
 * Runs the container's console blocks in docs/start/processes.md, each in its own shell. The tests' sandbox (the lab) cannot reach
 * Docker Hub, so busybox stands in for nginx.
 */
import t from 'tap'
import { page } from '../../support/documents.js'
import { enterLab } from '../../support/engine.js'
import { consoleBlocks, skip, terminalsOf } from '../frontends/cli/terminals.js'

const lab = await enterLab()
t.setTimeout(300_000)

t.test('the container quick start serves its page, and leaves nothing in the engine', { skip, timeout: 300_000 }, async (t) => {
  const [first = '', second = ''] = consoleBlocks(page('start/processes').split('## Run a container')[1] ?? '')
  const engine = await lab.sharedEngine()
  await engine.importBusybox('nginx:latest', {
    files: { '/www/index.html': 'served by the container\n' },
    changes: ['CMD ["sh", "-c", "trap exit TERM; httpd -f -h /www & wait"]'],
  })
  const open = terminalsOf(t, { DOCKER_HOST: `unix://${engine.socket}` })
  const peer = open(first)
  try {
    await peer.prints('is a manager')
    const operator = open(second)
    t.equal(await operator.exitCode, 0, operator.err + peer.err)
    t.match(operator.out, 'served by the container\n')
  } finally {
    t.equal(await peer.interrupt(), 0, 'Ctrl-C stops the peer')
  }
  t.strictSame(await engine.leftovers(), [])
})
