/**
 * Tests that skein's emulation of the Docker Engine API reflects the cluster's real state: for unchanged redeploys, rotated
 * secrets, images, volumes and health. No node has a Docker engine, so container tasks stay pending and only process tasks run.
 */
import '../../../support/short-watch.js'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createInterface } from 'node:readline'
import { json } from 'node:stream/consumers'
import t from 'tap'
import { connect, processDriver } from '../../../../lib/index.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { filtered, startApi } from '../../../unit/frontends/docker-api/support.js'

const peer = await startPeer(t, { name: 'm1', dir: freshDir(t), listen: '127.0.0.1:0', drivers: [processDriver()] })
const api = await startApi(t, peer)
const read = async (path: string) => (await api.request(`GET ${path}`)).body
const write = async (path: string, spec: object) =>
  api.request(`POST ${path}/update?version=${(await read(path)).Version.Index}`, spec)
const specOf = (Name: string, container: object, more = {}) => ({
  Name,
  TaskTemplate: { ContainerSpec: { Image: '(process)', ...container } },
  ...more,
})
const command = ['sleep', '999']

t.test('a deploy warns that an unchanged job does not run again', async (t) => {
  await peer.services.create({ name: 'job', mode: { job: {} }, task: { command: ['true'] } })
  const deploy = () => write('/services/job', specOf('job', { Args: ['true'], Env: ['A=1'] }, { Mode: { ReplicatedJob: {} } }))
  t.equal((await deploy()).body.Warnings, null)
  await eventually('it has run', async () => (await peer.services.get('job')).job?.state === 'succeeded')
  t.match((await deploy()).body.Warnings, [/does not run again.*--force job/])
})

t.test('the name of a stack secret resolves to the generation whose data the client sent', async (t) => {
  const Labels = { [stackLabel]: 's' }
  await peer.secrets.create({ name: 's_key', data: 'one', labels: Labels })
  // Secrets are immutable, so a stack's changed secret is stored under a new name. Each such version is a generation.
  await peer.secrets.create({ name: 's_key-2', data: 'two', labels: { ...Labels, 'skein.generation-of': 's_key' } })
  await peer.services.create({ name: 's_a', mode: { replicas: 0 }, task: { command } })
  const send = (data: string) => write('/secrets/s_key', { Name: 's_key', Labels, Data: btoa(data) })
  const container = { Args: command, Secrets: [{ SecretName: 's_key', File: { Name: 'key', Mode: 0o444 } }] }
  for (const [data, secret] of Object.entries({ two: 's_key-2', one: 's_key' })) {
    t.equal((await send(data)).status, 200)
    await write('/services/s_a', specOf('s_a', container, { Labels, Mode: { Replicated: { Replicas: 0 } } }))
    t.strictSame((await peer.services.get('s_a')).spec.task.secrets, [{ secret, target: 'key' }])
  }
  t.equal((await send('three')).status, 400)
})

t.test('an unchanged deploy looks the tag up again only while tasks are missing', async (t) => {
  let digest = ''
  const registry = createServer((_, response) => response.writeHead(200, { 'docker-content-digest': digest }).end('{}'))
  await once(registry.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => registry.close().closeAllConnections())
  const Image = `127.0.0.1:${(registry.address() as AddressInfo).port}/app:1`
  for (const Replicas of [0, 1]) {
    const spec = specOf(`app${Replicas}`, { Image }, { Mode: { Replicated: { Replicas } } })
    digest = `sha256:${'0'.repeat(64)}`
    await api.request('POST /services/create', spec)
    digest = `sha256:${'1'.repeat(64)}`
    await write(`/services/${spec.Name}`, spec)
    // Without replicas the old digest (all 0) stays. With one pending replica the new digest (all 1) is used.
    t.equal((await peer.services.get(spec.Name)).spec.task.image, `${Image}@sha256:${String(Replicas).repeat(64)}`)
    await peer.services.remove(spec.Name)
  }
})

t.test('images and volumes are listed', async (t) => {
  await peer.services.create({
    name: 'db',
    task: { image: 'a/db:1', mounts: [{ type: 'volume', source: 'rows', target: '/d' }] },
  })
  t.match(await read(`/images/json?${filtered({ reference: ['a/*'] })}`), [{ RepoTags: ['a/db:1'] }])
  t.strictSame(await read(`/images/json?${filtered({ reference: ['db'] })}`), [])
  t.equal((await api.request('GET /volumes')).status, 200)
  const worker = await connect(await peer.invite('worker'))
  t.teardown(() => worker.stop())
  const limited = await startApi(t, worker)
  t.match((await limited.request('GET /volumes')).body.Volumes, [{ Name: 'rows' }])
  t.equal((await limited.request('GET /images/json')).body.length, 1)
})

t.test('a container reports its health, and a client can wait for its removal', async (t) => {
  const events = await api.open(`GET /events?${filtered({ event: ['health_status'] })}`)
  const lines = createInterface({ input: events })[Symbol.asyncIterator]()
  const flag = `${freshDir(t)}/ill`
  const health = { command: ['test', '!', '-e', flag], intervalMs: 200, retries: 100 }
  await peer.services.create({ name: 'box', task: { command, health } })
  const { Action, id } = JSON.parse((await lines.next()).value ?? '')
  t.equal(Action, 'health_status: healthy')
  t.equal((await api.request(`DELETE /containers/${id}`)).status, 501)
  const waiting = await api.open(`POST /containers/${id}/wait?condition=removed`)
  writeFileSync(flag, '')
  t.equal(JSON.parse((await lines.next()).value ?? '').Action, 'health_status: unhealthy')
  events.destroy()
  await peer.services.remove('box')
  t.match(await json(waiting), { StatusCode: Number })
  t.match(await api.request(`DELETE /containers/${id}`), { status: 404, body: { message: /^No such container/ } })
})

t.test('an unchanged deploy clears the last completed update only while tasks are missing', async (t) => {
  await peer.services.create({ name: 'web', task: { command } }, { wait: true })
  const deploy = () => write('/services/web', specOf('web', { Args: command, Env: ['A=1'] }, { UpdateConfig: { Monitor: 1e8 } }))
  const state = async () => (await read('/services/web')).UpdateStatus?.State
  await deploy()
  await eventually('the update ends', async () => (await state()) === 'completed')
  await deploy()
  t.equal(await state(), 'completed')
  const { Spec, Version } = await read('/nodes/m1')
  const refusal = await api.request(`POST /nodes/m1/update?version=${Version.Index}`, { ...Spec, Availability: 'drain' })
  t.match(refusal, { body: { message: /the drain of m1 is refused: no other node can run a task of web.*skein node drain m1$/ } })
  await peer.nodes.drain('m1', { force: true })
  await eventually('no task runs', async () => (await peer.services.get('web')).running === 0)
  await deploy()
  t.equal(await state(), undefined)
})
