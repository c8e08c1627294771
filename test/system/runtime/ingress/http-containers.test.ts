/**
 * Tests HTTP routing to a container on a real Docker engine. Also tests `skein why`, which finds the step at which a request for
 * a URL fails. `enterLab` moves the test into an isolated network.
 */
import '../../../support/short-watch.js'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer, dockerDriver } from '../../../../lib/index.js'
import { enterLab, eventually } from '../../../support/engine.js'
import { get } from '../../../support/web.js'

const lab = await enterLab()
t.setTimeout(600_000)

const stack = `
services:
  web:
    image: busybox
    command: sh -c "mkdir /www; echo hello >/www/index.html; httpd -p 127.0.0.1:81; exec httpd -f -h /www -p 8080"
    stop_signal: SIGKILL
    deploy:
      labels:
        - traefik.http.routers.web.rule=Host(\`web.localhost\`)
        - traefik.http.services.web.loadbalancer.server.port=8080
`

t.test('a stack with Traefik labels is served on port 80, and skein why diagnoses the ports inside its container', async (t) => {
  const engine = await lab.sharedEngine()
  const root = t.testdir({ 'stack.yml': stack })
  const dir = join(root, 'peer')
  const peer = await createPeer({
    dir,
    listen: '127.0.0.1:0',
    logger: silentLogger,
    drivers: [dockerDriver({ socket: engine.socket })],
  })
  t.teardown(() => peer.stop({ timeoutMs: 0 }))
  const main = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))
  const skein = (...args: string[]) =>
    new Promise((done) =>
      execFile(process.execPath, [main, ...args, '--dir', dir], (error, out, err) =>
        done(`exit ${error?.code ?? 0}\n${out}${err}`),
      ),
    )

  t.match(await skein('stack', 'deploy', '-c', join(root, 'stack.yml'), 'shop'), /^exit 0/)
  await eventually(
    'it answers',
    async () => (await get('127.0.0.1', 'http://web.localhost/').catch(() => undefined))?.body === 'hello\n',
  )
  // A hold makes the proxy delay the service's requests for that time.
  t.match(await skein('service', 'hold', 'shop_web', '--for', '1s'), /^exit 0\nshop_web is held/)
  // In the container, port 81 is bound only to loopback, and nothing listens on port 82.
  const added = ['--route-add', 'host=shy.localhost,port=81', '--route-add', 'host=deaf.localhost,port=82']
  const update = (flag: string) => skein('service', 'update', 'shop_web', ...added, flag)
  t.match(await update('--update-progress-deadline=10s'), /^exit 3.*accepted no connection.*bound to localhost/s)
  t.match(await update('--update-skip-port-check'), /^exit 0/)
  t.match(await skein('why', 'http://shy.localhost'), /^exit 1.*bound to localhost.*first broken step: port/s)
  t.match((await peer.why('deaf.localhost')).broken?.text, /nobody listens on port 82; the container listens on .*8080/)
  t.equal((await peer.why('web.localhost')).broken, undefined)
  t.equal((await peer.why('http://no..name/')).broken?.step, 'name')
})
