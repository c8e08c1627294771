/**
 * Tests `ContainerGuard`, whose helper process unpauses the containers that a peer (a skein process) has paused, if that peer
 * hangs or exits. The helper may be killed too, so the list is also saved in a file. The command `skein fence` processes that
 * file with `removeGuarded`. The Docker engine is a mock on a Unix socket.
 */
import { once } from 'node:events'
import fs from 'node:fs/promises'
import { createServer } from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { ContainerGuard, removeGuarded } from '../../../../lib/runtime/drivers/docker/container-guard.js'
import { Engine } from '../../../../lib/runtime/drivers/docker/engine.js'
import { PausedContainers } from '../../../../lib/runtime/drivers/docker/interruptions/pauses.js'

t.test('a container that is paused when its peer hangs or ends is resumed, and not removed', async (t) => {
  const dir = t.testdir()
  const socket = `${tmpdir()}/skein-guard-${process.pid}`
  const requests: string[] = []
  const server = createServer(({ method, url = '' }, response) => {
    if (url.includes('/containers/')) requests.push(`${method} ${url.split('/containers/')[1]}`)
    response.writeHead(200, { 'api-version': '1.41' }).end('{"State":{"Pid":0}}')
  }).listen(socket)
  await once(server, 'listening')
  // The helper treats 500 ms without a heartbeat as a hang.
  const [engine, guard] = [new Engine(socket), new ContainerGuard(socket, dir, 500)]
  t.teardown(() => {
    engine.close()
    server.close().closeAllConnections()
  })
  const pauses = new PausedContainers(guard)
  // Only `db` stays paused.
  await pauses.pause(engine, 'done')
  await pauses.resume(engine, 'done')
  await pauses.pause(engine, 'db')
  requests.length = 0
  // The helper may still be starting, so the peer hangs until that has taken effect.
  while (requests.length === 0) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 700)
    await sleep(50)
  }
  t.same([...new Set(requests.splice(0))], ['POST db/unpause'], 'while the peer hangs')
  await guard.close()
  t.same([...new Set(requests.splice(0))], ['POST db/unpause'], 'by the helper')
  t.same(await removeGuarded(dir), [])
  t.same(requests, ['POST db/unpause'], 'by skein fence')
})

t.test('a pause waits for a hung disk without blocking the peer, and an unpause cancels it', async (t) => {
  const [dir, { writeFile }, repaired] = [t.testdir(), fs, Promise.withResolvers<void>()]
  fs.writeFile = (...args) => repaired.promise.then(() => writeFile(...args))
  syncBuiltinESMExports()
  t.teardown(() => {
    fs.writeFile = writeFile
    syncBuiltinESMExports()
  })
  const requests: string[] = []
  const engine = { call: async (_: string, path: string) => requests.push(path) } as never
  const guard = new ContainerGuard(`${dir}/socket`, dir)
  const pauses = new PausedContainers(guard)
  const paused = pauses.pause(engine, 'db')
  await pauses.resume(engine, 'db')
  repaired.resolve()
  await t.rejects(paused, /cancelled/)
  await guard.close()
  t.same(requests, [])
  t.same(JSON.parse(await fs.readFile(`${dir}/guarded.json`, 'utf8')).tasks, [])
})
