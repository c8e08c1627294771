/** The kinds of problem that need real sockets: those of routes and of the webhook. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { freePort } from '../../../../support/ports.js'
import type { Row, Scene } from './play.js'
import { create, taskOf, update } from './specs.js'

const routed = {
  ports: [{ name: 'http' }],
  routes: [{ host: 'localhost' }],
  update: { monitorMs: 1_000, progressDeadlineMs: 3_000 },
}

async function listen(scene: Scene, statusOf: () => number): Promise<string> {
  const [server, port] = [createServer((_, response) => response.writeHead(statusOf()).end()), await freePort()]
  await once(server.listen(port, '127.0.0.1'), 'listening')
  scene.t.teardown(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${port}/`
}

async function startProxy(scene: Scene): Promise<void> {
  const httpPort = await freePort()
  await scene.peer.stop()
  await scene.startManager({ name: 'm1', httpPort, httpsPort: 0, publishAddress: '127.0.0.1' })
  await scene.peer.namespaces.create({ name: 'team', allow: ['all'], hosts: ['localhost'] })
  scene.values.URL = `http://localhost:${httpPort}/`
}

async function request({ values }: Scene, count: number): Promise<void> {
  for (let sent = 0; sent < count; sent++) await (await fetch(values.URL as string)).text()
}

export const socketRows: readonly Row[] = [
  {
    topic: 'webhook',
    name: 'failing deliveries',
    remedy: /fix the receiver/,
    async cause(scene) {
      scene.values.URL = await listen(scene, () => 200)
      await scene.peer.webhook.set({ url: await listen(scene, () => Number(scene.values.status ?? 500)) })
      await create(scene, 'flaky', { restart: { when: 'none' } })
    },
    fix: async ({ values }) => Object.assign(values, { status: '200' }),
    cures: ['webhook test', 'webhook set'],
  },
  {
    topic: 'rollout',
    name: 'a first version that does not serve its route',
    remedy: /fix the program or the route's port/,
    async cause(scene) {
      await startProxy(scene)
      await create(scene, 'serve', routed)
    },
    fix: (scene) => update(scene, { task: taskOf('http') }),
  },
  {
    topic: 'switch',
    name: 'a route whose new service is not ready',
    remedy: /see why it is not ready/,
    async cause(scene) {
      await startProxy(scene)
      await create(scene, 'http', routed, true)
      await create(scene, 'http', {
        ...routed,
        name: 'api',
        routes: [{ host: 'localhost', path: '/api' }],
        placement: { constraints: ['node.labels.api==yes'] },
      })
    },
    fix: ({ app }) => app.services.update('api', (spec) => ({ ...spec, placement: {} })),
  },
  {
    topic: 'listener',
    name: 'a server that has stopped listening',
    remedy: /service logs \S+; skein service restart \S+ starts new tasks/,
    async cause(scene) {
      await startProxy(scene)
      await create(scene, 'http', routed, true)
      for (const server of scene.servers) server.close()
    },
    cures: ['service restart'],
  },
  {
    topic: 'tasks',
    name: 'a server that has exited with 0, and is not restarted',
    remedy: /service ps \S+; skein service restart \S+ starts new tasks/,
    async cause(scene) {
      await create(scene, 'quits', { ports: [{ name: 'http' }], restart: { when: 'on-failure' } })
    },
    cures: ['service restart'],
  },
  {
    topic: 'route',
    name: 'a server that responds with errors',
    remedy: /checks each step to a task/,
    async cause(scene) {
      await startProxy(scene)
      await create(scene, 'http', routed, true)
      await request(scene, 30)
    },
    fix: (scene) => request(scene, 300),
  },
]
