/**
 * Tests deploys of a real etcd with three members on a routed (WireGuard) network, as replicas and as separate services. Each host
 * is a network namespace with a real Docker engine. A client on the first host writes all the time, and logs each success.
 */
import { existsSync } from 'node:fs'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { connect } from '../../../../lib/index.js'
import { baseFiles, librariesOf } from '../../../simulation/drill/images/base.js'
import { copies, packLayer } from '../../../simulation/drill/images/layer.js'
import { eventually } from '../../../support/engine.js'
import { containersOf, publish } from '../../../support/engine-cli.js'
import { programsDir } from '../../../support/kube-node.js'
import { enterRoutedLab, startHost } from './hosts.js'

const etcd = `${programsDir}/bin/etcd`
const lab = await enterRoutedLab(...(existsSync(etcd) ? [] : [etcd]))
t.setTimeout(1_200_000)
const first = await startHost('h1')
const [second, third] = [await startHost('h2', first.peer.invite?.worker), await startHost('h3', first.peer.invite?.worker)]
const hosts = [first, second, third]
const cluster = await connect(first.peer.invite?.manager ?? '')
t.teardown(async () => {
  await cluster[Symbol.asyncDispose]()
  await Promise.all(hosts.flatMap(({ peer, engine }) => [peer.end('SIGKILL'), engine.kill()]))
})
const files = { ...(await baseFiles()), ...copies(await librariesOf([etcd])), '/bin/etcd': { copy: etcd } }
const layer = await packLayer(files, lab.dir())
const registry = await lab.startRegistry()
t.teardown(() => registry.stop())
const image = `${registry.address}/store`
await text(await first.engine.docker.importImage(Readable.from([layer]), { repo: image }))
await publish(first.engine, image)

const names = ['kv-1', 'kv-2', 'kv-3']
const member = (hostname: string, revision: number, deploy: object) => ({
  image,
  hostname,
  command: [
    ...['sh', '-c'],
    'exec etcd --name $$HOSTNAME --advertise-client-urls http://$$HOSTNAME:2379 --initial-advertise-peer-urls http://$$HOSTNAME:2380',
  ],
  environment: {
    REVISION: revision,
    ETCD_DATA_DIR: '/data',
    ETCD_LISTEN_CLIENT_URLS: 'http://0.0.0.0:2379',
    ETCD_LISTEN_PEER_URLS: 'http://0.0.0.0:2380',
    ETCD_INITIAL_CLUSTER: names.map((name) => `${name}=http://${name}:2380`).join(),
  },
  healthcheck: { test: 'wget -qO- http://127.0.0.1:2379/health | grep true', interval: '1s', start_period: '120s', retries: 600 },
  volumes: ['data:/data'],
  deploy,
})
const write = `timeout 1 wget -qO- --post-data '{"key":"YQ==","value":"YQ=="}' http://$$to:2379/v3/kv/put >/dev/null 2>&1`
const client = {
  image,
  command: ['sh', '-c', `while :; do for to in ${names.join(' ')}; do ${write} && cat /proc/uptime; usleep 100000; done; done`],
  stop_signal: 'SIGKILL',
  deploy: { placement: { constraints: ['node.name==h1'] } },
}
const layouts = {
  replicas: (revision: number) => ({
    services: { client, kv: member('kv-{{.Task.Slot}}', revision, { replicas: 3, placement: { max_replicas_per_node: 1 } }) },
    volumes: { data: { name: 'kv-{{.Task.Slot}}' } },
  }),
  services: (revision: number) => {
    const on = (at: number) => ({ placement: { constraints: [`node.name==h${at + 1}`] } })
    return {
      services: { client, ...Object.fromEntries(names.map((name, at) => [`etcd${at + 1}`, member(name, revision, on(at))])) },
      volumes: { data: { name: '{{.Service.Name}}' } },
    }
  },
}

for (const [name, fileOf] of Object.entries(layouts))
  t.test(`${name}: a deploy keeps the majority, and waits for a host that is down`, async (t) => {
    const deploy = (revision: number) =>
      cluster.stacks.deploy({ name, text: JSON.stringify(fileOf(revision)) }, { routed: true, deadlineMs: 400_000 })
    const writes = async () => {
      const [id = ''] = await containersOf(first.engine, `${name}_client`)
      const log = String(await first.engine.docker.getContainer(id).logs({ stdout: true }))
      return (log.match(/\d+\.\d+(?= \d)/g) ?? []).map(Number)
    }
    const members = async () =>
      (await cluster.tasks.list()).items.filter((task) => task.observed === 'running' && !task.name.includes('client'))
    await deploy(1)
    const { length } = await eventually('the client writes', async () => ((await writes()).length > 5 ? await writes() : false))

    // Times are noisy, so the test counts the members that run, and only reports the pause.
    let [fewest, isDone] = [3, false]
    const deployed = deploy(2).finally(() => {
      isDone = true
    })
    await eventually(
      'the deploy ends',
      async () => {
        fewest = Math.min(fewest, (await members()).filter(({ desired }) => desired === 'running').length)
        return isDone
      },
      400_000,
    )
    await deployed
    t.equal(fewest, 2)
    const times = (await writes()).slice(length)
    t.ok(times.length > 10)
    t.comment(
      `${name}: the longest pause was ${Math.max(...times.slice(1).map((time, at) => time - (times[at] ?? time))).toFixed(1)} s`,
    )

    third.engine.machine.cutOff()
    await eventually('the host is down', async () => (await cluster.nodes.get('h3')).state === 'down')
    const reachable = async () => (await members()).flatMap((task) => (task.away || task.desired !== 'running' ? [] : task.id))
    const [before, waiting] = [await reachable(), deploy(3)]
    await eventually('each rollout names the missing member', async () => {
      const { items } = await cluster.services.list()
      return items.every((each) => each.name.endsWith('client') || /is down with its node h3/.test(each.rollout?.reason ?? ''))
    })
    const written = (await writes()).length
    await eventually('the client still writes', async () => (await writes()).length > written + 30)
    t.strictSame([await reachable(), before.length], [before, 2])
    third.engine.machine.reconnect()
    t.match(await waiting, { converged: true })
    await cluster.stacks.remove(name)
  })
