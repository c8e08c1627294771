/**
 * Tests the container endpoints of skein's Docker Engine API emulation: inspect, stats, logs and exec. The tasks are plain
 * processes on another node, which the API presents as containers of a single Docker engine.
 */
import { once } from 'node:events'
import { request } from 'node:http'
import type { Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { connect, processDriver } from '../../../../lib/index.js'
import { offersTerminals } from '../../../../lib/runtime/drivers/process/terminal.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { filtered, startApi } from '../../../unit/frontends/docker-api/support.js'

const peer = await startPeer(t, { listen: '127.0.0.1:0', availability: 'drain' })
await startPeer(t, { name: 'far', listen: '127.0.0.1:0', join: await peer.invite('worker'), drivers: [processDriver()] })
const api = await startApi(t, peer)
const dir = freshDir(t)

async function run(name: string, script: string, replicas = 1): Promise<string> {
  const task = { command: ['sh', '-c', script], env: { WORD: 'hush' }, stopGraceMs: 0 }
  await peer.services.create({ name, task, mode: { replicas }, restart: { when: 'none' } })
  return await eventually(`${name} runs`, async () => {
    const { body } = await api.request(`GET /containers/json?${filtered({ name: [`^${name}`] })}`)
    return body.length === replicas && body[0].Id
  })
}

/** Parses Docker's multiplexed stream into `STREAM:TEXT` strings, where 1 is stdout and 2 is stderr. */
function framesOf(bytes: Buffer): string[] {
  const frames: string[] = []
  for (let at = 0; at < bytes.length; at += 8 + bytes.readUInt32BE(at + 4))
    frames.push(`${bytes[at]}:${bytes.toString('utf8', at + 8, at + 8 + bytes.readUInt32BE(at + 4))}`)
  return frames
}

const read = async (line: string) => framesOf(await buffer(await api.open(line)))

async function attach(container: string, spec: object): Promise<{ readonly id: string; readonly socket: Socket }> {
  const { body } = await api.request(`POST /containers/${container}/exec`, { AttachStdout: true, AttachStderr: true, ...spec })
  const headers = { connection: 'Upgrade', upgrade: 'tcp', 'content-type': 'application/json' }
  const sent = request({ socketPath: api.path, method: 'POST', path: `/exec/${body.Id}/start`, headers })
  const [, socket, head] = await once(sent.end(JSON.stringify({ Tty: 'Tty' in spec })), 'upgrade')
  socket.unshift(head)
  return { id: body.Id, socket }
}

// Without Docker's definition, `startApi` has reported a skip. Tap would then end the file during a top-level `await`.
let web: string
t.before(async () => {
  web = await run('web', 'echo one; echo two; echo oops >&2; exec sleep 1000', 2)
  await eventually('both have written', async () => (await read('GET /services/web/logs?stdout=1&stderr=1')).length === 6)
})
t.jobs = 8

t.test('a process task supports container inspect and stats, and the task reports its container id', async (t) => {
  const { body } = await api.request(`GET /containers/${web.slice(0, 12)}/json`)
  t.match(body, { Id: web, Path: 'sh', State: { Running: true }, Config: { Env: ['WORD=hush'], Image: '(process)' } })
  const task = await api.request(`GET /tasks/${body.Config.Labels['com.docker.swarm.task.id']}`)
  t.equal(task.body.Status.ContainerStatus.ContainerID, web)
  const stats = (await api.request(`GET /containers${body.Name}/stats?stream=0`)).body
  t.ok(stats.memory_stats.usage > 0 && stats.cpu_stats.system_cpu_usage > stats.precpu_stats.system_cpu_usage)
  t.match(await api.request('GET /containers/nope/json'), { status: 404, body: { message: 'No such container: nope' } })
})

t.test('logs support stream selection, a tail per task, time ranges, timestamps and details', async (t) => {
  t.same(await read(`GET /containers/${web}/logs?stdout=1`), ['1:one\n', '1:two\n'])
  t.same(await read('GET /services/web/logs?stdout=1&tail=1'), ['1:two\n', '1:two\n'])
  t.same(await read(`GET /containers/${web}/logs?stdout=1&until=1`), [])
  t.same(await read('GET /services/web/logs?stdout=1&since=99999999999'), [])
  const [line = ''] = await read('GET /services/web/logs?stderr=1&details=1&timestamps=1')
  const form =
    /^2:\S+\.\d{9}Z com\.docker\.swarm\.node\.id=\w+,com\.docker\.swarm\.service\.id=\w+,com\.docker\.swarm\.task\.id=(\w+) oops\n$/
  t.same(await read(`GET /tasks/${form.exec(line)?.[1]}/logs?stderr=1`), ['2:oops\n'])
  t.equal((await api.request('GET /services/nope/logs?stdout=1')).status, 404)
})

t.test('a followed log ends with its container, after the last line', async (t) => {
  const id = await run('brief', `echo first; until [ -e ${dir}/end ]; do sleep 0.1; done; echo last`)
  const followed = await api.open(`GET /containers/${id}/logs?stdout=1&follow=1`)
  await peer.tasks.exec('brief', ['touch', `${dir}/end`])
  t.same(framesOf(await buffer(followed)), ['1:first\n', '1:last\n'])
  t.match(await api.request(`POST /containers/${id}/exec`, { Cmd: ['true'] }), { status: 409 })
})

t.test('a command gets input, variables and a directory, and reports its exit code once', async (t) => {
  const script = 'echo "$(cat) $WORD $MORE $PWD"; exit 7'
  const { id, socket } = await attach(web, { Cmd: ['sh', '-c', script], AttachStdin: true, Env: ['MORE=a=b'], WorkingDir: '/' })
  t.same(framesOf(await buffer(socket.end('in'))), ['1:in hush a=b /\n'])
  t.match((await api.request(`GET /exec/${id}/json`)).body, { Running: false, ExitCode: 7 })
  t.equal((await api.request(`POST /exec/${id}/start`, {})).status, 409)
  const missing = await attach(web, { Cmd: ['no-such-program'] })
  t.match(framesOf(await buffer(missing.socket)), [/^2:.*cannot run no-such-program/])
  t.equal((await api.request(`GET /exec/${missing.id}/json`)).body.ExitCode, 126)
  t.equal((await api.request(`POST /containers/${web}/exec`, { Cmd: [] })).status, 400)
})

t.test('a process gets a terminal whose size follows the client', { skip: !offersTerminals() && 'needs script' }, async (t) => {
  const Cmd = ['sh', '-c', 'stty size; read word; stty size; exit 3']
  const { id, socket } = await attach(web, { Cmd, Tty: true, AttachStdin: true, ConsoleSize: [30, 90] })
  await once(socket, 'readable')
  await api.request(`POST /exec/${id}/resize?h=40&w=100`)
  socket.write('go\r')
  t.equal(String(await buffer(socket)), '30 90\r\ngo\r\n40 100\r\n')
  t.equal((await api.request(`GET /exec/${id}/json`)).body.ExitCode, 3)
})

t.test('exec applies backpressure when the client does not read, and ends the command when it disconnects', async (t) => {
  const flood = `echo $$ > ${dir}/pid; while head -c 1000000 /dev/zero; do echo >> ${dir}/megabytes; done`
  const { socket } = await attach(web, { Cmd: ['sh', '-c', flood] })
  const written = `cat ${dir}/megabytes 2>/dev/null | wc -l`
  // Exits with the number of megabytes written if that has stopped growing, and otherwise with 255.
  const stalls = `a=$(${written}); sleep 0.5; [ -e ${dir}/pid ] && [ $a = $(${written}) ] || exit 255; exit $a`
  const megabytes = await eventually('the output stalls', async () => {
    const count = await peer.tasks.exec('web', ['sh', '-c', stalls])
    return count === 255 ? undefined : { count }
  })
  t.ok(megabytes.count < 32, `${megabytes.count} MB are under way`)
  socket.destroy()
  await eventually('it has ended', async () => (await peer.tasks.exec('web', ['sh', '-c', `kill -0 $(cat ${dir}/pid)`])) !== 0)
})

t.test('a viewer and a worker cannot exec, and a tenant sees no containers of other namespaces', async (t) => {
  await peer.namespaces.create({ name: 'shop' })
  const apiOf = async (url: string) => {
    const client = await connect(url)
    t.teardown(() => client.stop())
    return await startApi(t, client)
  }
  const command = { Cmd: ['touch', `${dir}/forbidden`] }
  const viewer = await apiOf((await peer.access.create({ name: 'v', role: 'viewer' })).key)
  t.same((await viewer.request(`GET /containers/${web}/json`)).body.Config.Env, ['WORD=(hidden)'])
  t.equal((await viewer.request(`POST /containers/${web}/exec`, command)).status, 403)
  const worker = await apiOf(await peer.invite('worker'))
  const created = await worker.request(`POST /containers/${web}/exec`, command)
  t.equal((await worker.request(`POST /exec/${created.body.Id}/start`, {})).status, 403)
  const tenant = await apiOf((await peer.access.create({ name: 'd', role: 'deployer', namespace: 'shop' })).key)
  t.same((await tenant.request('GET /containers/json?all=1')).body, [])
  for (const path of ['json', 'logs?stdout=1', 'stats'])
    t.equal((await tenant.request(`GET /containers/${web}/${path}`)).status, 404)
  t.equal((await tenant.request(`POST /containers/${web}/exec`, command)).status, 404)
  t.equal(await peer.tasks.exec('web', ['test', '-e', `${dir}/forbidden`]), 1)
})
