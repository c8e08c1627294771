// Tests a service's lifecycle with the Kubernetes driver, which runs tasks as pods. Two nodes run outside a real Kubernetes, and
// the peer of examples/kubernetes/driver runs inside it.
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { startPeer } from '../../../../support/cluster.js'
import { eventually } from '../../../../support/engine.js'
import { enterKube } from '../../../../support/kube.js'
import { joinKubernetes, privateImage } from '../../../../support/kube-peer.js'
import { freePorts } from '../../../../support/ports.js'
import { get } from '../../../../support/web.js'

const kube = await enterKube()
t.setTimeout(600_000)

t.test('a web service takes a good and a bad release under load, scales by itself, and leaves no trace', async (t) => {
  const ns = await kube.namespace('service')
  t.teardown(async () => {
    if (!t.passing()) t.comment(await ns.diagnostics())
    await ns.remove()
  })
  // Enforces the Pod Security level `restricted`.
  await ns.restrict()
  const [httpPort, published] = await freePorts(2)
  const hosts = ['127.0.0.1', '127.0.0.2'] as const
  const outside = { listen: `${kube.nodeAddress}:0`, httpPort, httpsPort: 0, timing: {} }
  const manager = await startPeer(t, { ...outside, publishAddress: hosts[0] })
  await startPeer(t, { ...outside, publishAddress: hosts[1], join: await manager.invite('worker') })
  const [node, image] = await Promise.all([joinKubernetes(manager, ns), privateImage()])
  t.strictSame(node.description?.resources, { cpuNanos: 16e9, memoryBytes: 32 * 2 ** 30 }, 'the node offers what its flags state')
  t.strictSame(node.description?.drivers, ['kubernetes'])
  const taskPods = () => ns.pods('skein.peer')

  const deploy = (script: string, count = 'replicas: 2') =>
    manager.stacks.deploy({
      name: 'My_Shop',
      files: { word: 'hush' },
      text: `
secrets: { word: { file: word } }
services:
  web:
    x-skein-driver: kubernetes
    image: ${image}
    command: [sh, -c, 'trap exit TERM; httpd -p 8080 -h /www; ${script}']
    user: '1000'
    cap_drop: [ALL]
    security_opt: [no-new-privileges]
    tmpfs: [/www]
    secrets: [word]
    ports: ['${published}:8080']
    x-skein-routes: [{ host: shop.test, port: 8080 }]
    healthcheck: { x-skein-http: { path: /, port: 8080 }, start_interval: 200ms }
    deploy:
      ${count}
      update_config: { parallelism: 0, monitor: 200ms }`,
    })
  const serving = (version: string) => `echo ${version} $$(cat /run/secrets/word) | tee /www/index.html; sleep 9999 & wait`
  const entryPoints = hosts.flatMap((host) => [httpPort, published].map((port) => () => get(host, `http://shop.test:${port}/`)))
  const responseOf = (entryPoint: (typeof entryPoints)[number]) =>
    entryPoint().then(({ status, body }) => `${status} ${body.trim()}`, String)
  await deploy(serving('one'))
  for (const entryPoint of entryPoints)
    await eventually('every node serves', async () => (await responseOf(entryPoint)) === '200 one hush')

  const responses = new Set<string>()
  let isLoaded = true
  const clients = entryPoints.map(async (entryPoint) => {
    for (; isLoaded; await sleep(100)) responses.add(await responseOf(entryPoint))
  })
  try {
    t.ok((await deploy(serving('two'))).converged)
    await t.rejects(deploy('echo no database; sleep 1; exit 3'), /rolled back/)
    t.strictSame([...responses].sort(), ['200 one hush', '200 two hush'], 'no request failed, or reached the bad release')
    t.strictSame(await Promise.all(entryPoints.map(responseOf)), Array(4).fill('200 two hush'))
    const lines: string[] = []
    for await (const { text } of manager.services.logs('My_Shop_web')) lines.push(text)
    t.ok(lines.includes('no database') && lines.includes('two hush'), 'the log outlives the pods')

    await deploy(serving('two'), 'x-skein-autoscale: { min: 2, max: 3, requests_per_second: 1, down_after: 1s }')
    await eventually('it has grown', async () => (await manager.services.get('My_Shop_web')).running === 3)
  } finally {
    isLoaded = false
    await Promise.all(clients)
  }
  await eventually('it has shrunk', async () => (await taskPods()).length === 2)
  t.strictSame([...responses].sort(), ['200 one hush', '200 two hush'])

  for (const minRunning of [2, 1]) {
    await deploy(serving('two'), `replicas: 2\n      x-skein-min-running: ${minRunning}`)
    await eventually('one disruption budget counts both task pods, and another forbids evicting the peer', async () => {
      const [tasks, peer] = (await ns.api('GET', 'policy/v1/poddisruptionbudgets')).items
      const isPeerHeld = peer?.status?.expectedPods === 1 && peer.status.disruptionsAllowed === 0
      return isPeerHeld && tasks.status?.currentHealthy === 2 && tasks.status.disruptionsAllowed === 2 - minRunning
    })
  }
  t.match(await taskPods(), [{ metadata: { ownerReferences: [{ controller: true }] } }], 'kubectl drain needs no --force')

  await manager.services.create({ name: 'root', task: { driver: 'kubernetes', image }, restart: { when: 'none' } })
  await eventually("task why has the admission rule's reason, and the remedy", async () =>
    /runAsNonRoot != true; set a numeric user .*no-new-privileges]/.test(
      await manager.tasks.why('root.1').then(({ text }) => text, String),
    ),
  )
  await manager.services.remove('root')

  const container = { platform: 'linux/s390x', user: '1000', capDrop: ['ALL'], securityOptions: ['no-new-privileges'] }
  await manager.services.create({ name: 'arm', task: { driver: 'kubernetes', image, container } })
  await eventually("task why has the scheduler's reason", async () =>
    /not started yet: Unschedulable: 0\/1 nodes/.test(await manager.tasks.why('arm.1').then(({ text }) => text, String)),
  )

  await Promise.all([manager.services.remove('arm'), manager.stacks.remove('My_Shop')])
  await eventually('no pod of a task is left', async () => (await taskPods()).length === 0)
  await eventually('no budget is left', async () => (await ns.api('GET', 'policy/v1/poddisruptionbudgets')).items.length === 0)
  await eventually("only the operator's Secret is left", async () => (await ns.api('GET', 'secrets')).items.length === 1)
})
