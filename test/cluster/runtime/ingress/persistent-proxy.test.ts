/**
 * Tests that with `--keep-tasks` a node's proxy process keeps serving while its peer is killed, restarted or upgraded. The node
 * (the "door") runs no tasks, and only forwards clients to tasks on the manager. `install` writes a fresh copy of skein, as an
 * upgrade does.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer } from '../../../../lib/index.js'
import { freshDir } from '../../../support/cluster.js'
import { eventually } from '../../../support/engine.js'
import { install } from '../../../support/installation.js'
import { freePort } from '../../../support/ports.js'
import { deploy, exchange, greet, requestTcp, requestUdp } from '../../../support/reach.js'

const options = { skip: process.platform !== 'linux' && 'proxies are kept only on Linux', timeout: 240_000 }
t.setTimeout(300_000)

t.test('an ingress node keeps serving while its peer is restarted and upgraded', options, async (t) => {
  const [home, edgeAddress] = [freshDir(t), '127.0.40.2']
  const [port, httpPort] = [await freePort(), await freePort()]
  const manager = await createPeer({ name: 'back', listen: '127.0.40.1:0', httpPort, logger: silentLogger })
  t.teardown(() => manager.stop({ timeoutMs: 0 }))
  const placement = { constraints: ['node.name==back'] }
  const page = "require('http').createServer((_, response) => response.end('page')).listen(process.env.PORT, '127.0.0.1')"
  await Promise.all([
    deploy(manager, { name: 'echo', placement, ports: [{ published: port }, { published: port, protocol: 'udp' }] }),
    deploy(manager, { name: 'web', placement, routes: [{ host: 'web' }], task: { command: [process.execPath, '-e', page] } }),
  ])
  const program = install(`${home}/software`)
  const nodeFlags = ['--dir', `${home}/door`, '--listen', `${edgeAddress}:${await freePort()}`, '--http-port', String(httpPort)]
  const join = ['--join', await manager.invite('worker'), '--no-docker']
  // The peer and its proxy load a private copy of a small system library, which the test can update.
  const library = /\/\S+\/lib(?:gcc_s|m)[-.\d]*\.so[.\d]*$/m.exec(readFileSync('/proc/self/maps', 'latin1'))?.[0]
  const env = { ...process.env, LD_PRELOAD: library && `${home}/libcopy.so.1` }
  const updateLibrary = (from: string) => {
    copyFileSync(from, `${home}/next`)
    renameSync(`${home}/next`, `${home}/libcopy.so.1`)
  }
  if (library !== undefined) updateLibrary(library)
  // Starts the peer, and returns a function that stops it with a signal.
  const up = async (...flags: string[]) => {
    const child = spawn(process.execPath, [program, 'up', ...nodeFlags, ...join, ...flags], {
      env,
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    t.teardown(() => child.kill('SIGKILL'))
    await once(child.stdout, 'data')
    return (signal: NodeJS.Signals) => {
      child.kill(signal)
      return once(child, 'exit')
    }
  }
  // One entry for each proxy process that can outlive the peer.
  const proxies = () => readdirSync(`${home}/door/proxy`)
  const agent = new Agent({ keepAlive: true })
  t.teardown(() => agent.destroy())
  // A POST, which neither Node nor the proxy repeats.
  const post = async () => {
    const sent = request({ host: edgeAddress, port: httpPort, agent, method: 'POST', headers: { host: 'web' } }).end()
    return await text((await once(sent, 'response'))[0])
  }

  let stopPeer = await up('--keep-tasks')
  await eventually('the node forwards traffic', () => Promise.all([post(), requestTcp(edgeAddress, port)]).catch(() => false))
  const [first] = await eventually('the proxy is kept', () => proxies().length > 0 && proxies())
  // A connection to the echo service that must survive every restart.
  const held = await greet(edgeAddress, port)
  const failures: unknown[] = []
  const over = new AbortController()
  const clients = [
    async () => (await post()) === 'page',
    () => requestTcp(edgeAddress, port),
    () => requestUdp(edgeAddress, port, ['x']),
  ].map(async (visit) => {
    while (!over.signal.aborted) {
      if (!(await visit().catch((error: unknown) => failures.push(error)))) failures.push('another page')
      await sleep(10)
    }
  })
  t.teardown(() => over.abort())

  await stopPeer('SIGKILL')
  stopPeer = await up('--keep-tasks')
  t.same(proxies(), [first])
  await stopPeer('SIGTERM')
  install(`${home}/software`)
  stopPeer = await up('--keep-tasks')
  // The upgrade starts a new proxy, while the old one still serves its open connection.
  t.equal(proxies().length, 2)
  await stopPeer('SIGTERM')
  if (library !== undefined) {
    const before = proxies()
    updateLibrary(library)
    stopPeer = await up('--keep-tasks')
    t.equal(proxies().filter((name) => !before.includes(name)).length, 1, 'so does the update of a library')
    await stopPeer('SIGTERM')
  }
  stopPeer = await up()
  over.abort()
  await Promise.all(clients)
  t.same(failures, [])
  t.equal(String(await exchange(held.socket, 'still here')), 'still here')
  await stopPeer('SIGTERM')
  t.same(proxies(), [], 'a peer without the option ends all proxies')
  await t.rejects(requestTcp(edgeAddress, port))

  stopPeer = await up('--keep-tasks')
  await eventually(
    'the node forwards traffic',
    async () => proxies().length > 0 && (await requestTcp(edgeAddress, port).catch(() => false)),
  )
  await stopPeer('SIGTERM')
  renameSync(`${home}/door`, `${home}/moved`)
  t.equal(await post(), 'page')
  rmSync(`${home}/moved`, { recursive: true })
  await t.resolves(
    eventually(
      'the proxy ends with its directory',
      () =>
        requestTcp(edgeAddress, port).then(
          () => false,
          () => true,
        ),
      30_000,
    ),
  )
})
