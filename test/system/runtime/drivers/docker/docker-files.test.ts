/**
 * Tests relative bind mounts, whose files a deploy uploads (sends) to the nodes. A writable mount gets a copy on its node, which
 * is listed as the volume `/skein-files/STACK/PATH@REPLICA`. Whatever a task changes there counts as data: later deploys keep it,
 * and the replica is then tied to that node. The manager `m` and the worker `w` each have a real Docker engine, in a sandbox (the
 * lab).
 */
import { chmodSync, chownSync, mkdirSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { createPeer, dockerDriver, type StackEvent, type StackSource } from '../../../../../lib/index.js'
import { enterLab, eventually } from '../../../../support/engine.js'

t.setTimeout(600_000)
const lab = await enterLab()
const engines = await Promise.all([lab.sharedEngine(), lab.sharedEngine('far')])
const [managerEngine, workerEngine] = engines
const manager = await createPeer({ name: 'm', dir: lab.dir(), drivers: [dockerDriver({ socket: managerEngine.socket })] })
const invite = await manager.invite('worker')
const worker = await createPeer({
  name: 'w',
  dir: lab.dir(),
  join: invite,
  drivers: [dockerDriver({ socket: workerEngine.socket })],
})
t.teardown(async () => {
  await worker.stop()
  await manager.stop()
})
const { stacks, services, tasks, volumes, nodes } = manager

const dir = lab.dir()
function write(files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, path)), { recursive: true })
    writeFileSync(join(dir, path), text)
  }
}
const composeFileWith = (mounts: readonly string[], more = '') => `services:
  app:
    image: busybox
    command: [sh, -c, 'trap "exit 0" TERM; sleep 1000 & wait']
    network_mode: none
    user: "1000"
    volumes: ${JSON.stringify(mounts)}
    deploy: { update_config: { monitor: 0s }, ${more} }`

/** Resolves with the deploy's remarks about files. */
async function deploy(source: StackSource): Promise<string> {
  const messages: string[] = []
  await stacks.deploy(source, {
    onProgress: (event: StackEvent) => 'about' in event && event.about === 'files' && messages.push(event.text),
  })
  return messages.join('\n')
}
const running = async (service: string) => (await tasks.list({ service })).items.filter(({ observed }) => observed === 'running')

/** The output of a script in each running task. */
async function sh(service: string, script: string): Promise<readonly string[]> {
  const outputs = (await running(service)).map(async ({ id }) => {
    let output = ''
    const onOutput = (_stream: string, data: Uint8Array): void => {
      output += Buffer.from(data)
    }
    await tasks.exec(id, ['sh', '-c', script], { onOutput })
    return output.trim().replaceAll('\n', ' ')
  })
  return await Promise.all(outputs)
}
/** The Docker volumes, on both engines, in which skein stores uploaded files. */
const filesVolumes = async () =>
  (await Promise.all(engines.map(({ docker }) => docker.listVolumes({ filters: { label: ['skein.files'] } })))).flatMap(
    ({ Volumes }) => Volumes ?? [],
  )

t.test('read-only files arrive on every node with owners, modes and links, and come back with a rollback', async (t) => {
  write({
    'compose.yaml': composeFileWith(['./site:/site:ro', './key:/etc/key:ro'], 'replicas: 2'),
    'site/page': 'one',
    key: 'k',
  })
  symlinkSync('page', join(dir, 'site', 'index'))
  mkdirSync(join(dir, 'site', 'empty'))
  chownSync(join(dir, 'key'), 1000, 1000)
  chmodSync(join(dir, 'key'), 0o600)
  const source = { name: 'ro', file: join(dir, 'compose.yaml') }
  await deploy(source)
  t.equal(new Set((await running('ro_app')).map(({ node }) => node)).size, 2)
  const script = 'cat /site/index /etc/key; echo; readlink /site/index; ls -d /site/empty; stat -c %a:%u /etc/key'
  t.same(await sh('ro_app', script), Array(2).fill('onek page /site/empty 600:1000'))
  write({ 'site/page': 'two' })
  await deploy(source)
  t.same(await sh('ro_app', 'cat /site/index'), ['two', 'two'])
  await services.rollback('ro_app', { wait: true })
  t.same(await sh('ro_app', 'cat /site/index'), ['one', 'one'])
  await stacks.remove('ro')
  await eventually('the versions are removed', async () => (await filesVolumes()).length === 0)
})

t.test("a task's changes in a writable mount are kept, and everything else follows the deployed version", async (t) => {
  const files = ['edited', 'deleted', 'same', 'old/file'].map((name) => `conf/${name}`)
  write({
    'compose.yaml': composeFileWith(['./conf:/conf', './conf/same:/same:ro']),
    ...Object.fromEntries(files.map((name) => [name, '1'])),
  })
  for (const path of ['conf', ...files]) chownSync(join(dir, path), 1000, 1000)
  const source = { name: 'rw', file: join(dir, 'compose.yaml') }
  // Each file as `path:content`. A number is the deployed version, and `task` means that the task wrote it.
  const content = async () => (await sh('rw_app', 'cd /conf; grep -r . * /same | sort')).join()
  t.match(await deploy(source), /\.\/conf is sent, and its tasks may write it/)
  await sh('rw_app', 'cd /conf; echo task > edited; echo task > added; rm deleted')
  write({ 'conf/edited': '2', 'conf/deleted': '2', 'conf/same': '2', 'conf/new': '2' })
  rmSync(join(dir, 'conf', 'old'), { recursive: true })
  t.match(await deploy(source), /rw_app: \.\/conf was changed by a task on [mw]; kept as data, and not replaced: deleted, edited/)
  t.equal(await content(), '/same:2 added:task edited:task new:2 same:2')
  await services.rollback('rw_app', { wait: true })
  const first = '/same:1 added:task edited:task old/file:1 same:1'
  t.equal(await content(), first)

  await stacks.remove('rw')
  rmSync(join(dir, 'conf'), { recursive: true })
  await deploy(source)
  t.equal(await content(), first, 'a checkout without the folder finds the data')

  // A copy of this size is not listed as a whole.
  await sh('rw_app', 'truncate -s 300M /conf/big')
  write({ 'conf/edited': '3', 'conf/same': '3' })
  t.match(await deploy(source), /not replaced: .*edited/)
  t.same(await sh('rw_app', 'cat /conf/same /conf/edited; ls /conf/big'), ['3task /conf/big'])
  write({ 'conf/huge': '' })
  truncateSync(join(dir, 'conf', 'huge'), 101 * 2 ** 20)
  t.match(await deploy(source), /\.\/conf holds more than 100 MiB, the limit; it is not uploaded, and the tasks keep their copy/)

  const [task] = await running('rw_app')
  await nodes.drain(task?.node ?? '', { wait: true, timeoutMs: 0, force: true })
  await eventually('the task waits for its data', async () => /skein-files\/rw\/conf/.test((await tasks.why('rw_app.1')).text))
  await nodes.activate(task?.node ?? '')
  await stacks.remove('rw')
  t.same(
    (await volumes.list()).items.map(({ name }) => name),
    ['/skein-files/rw/conf@rw_app.1'],
  )
  await volumes.remove('/skein-files/rw/conf')
  t.same((await volumes.list()).items, [])
})

t.test('a task that has not changed its writable file leaves a drained node', async (t) => {
  await deploy({ name: 'text', text: composeFileWith(['./app.conf:/app.conf']), files: { 'app.conf': 'given' } })
  const [task] = await running('text_app')
  // Until its node has checked the copy, it counts as data.
  await eventually('the copy is checked', async () =>
    (await volumes.list()).items.some(({ name, isUnchanged }) => name.includes('/text/') && isUnchanged),
  )
  await nodes.drain(task?.node ?? '')
  await eventually('it has moved', async () => (await running('text_app')).some(({ node }) => node !== task?.node))
  t.same(await sh('text_app', 'cat /app.conf'), ['given'])
  await nodes.activate(task?.node ?? '')
  await stacks.remove('text')
})

t.test('a path that is already mounted from its node is not uploaded until x-skein-send asks for it', async (t) => {
  write({ 'compose.yaml': composeFileWith(['./data:/data']) })
  const source = { name: 'own', file: join(dir, 'compose.yaml') }
  await deploy(source)
  write({ 'data/rows': 'r' })
  // The action `stay` keeps an ordinary bind mount of the node's path, and `send` uploads it.
  t.match(await stacks.plan(source), { hasChanges: false, files: [{ path: './data', action: 'stay' }] })
  await stacks.remove('own')
  t.match(await stacks.plan(source), { files: [{ action: 'stay' }] }, 'also after the stack was removed')
  write({ 'compose.yaml': `${composeFileWith(['./data:/data'])}\n    x-skein-send: true` })
  t.match(await stacks.plan(source), { files: [{ action: 'send' }] })
})

t.test('a task leaves a lost node, unless it has changed its writable file', async (t) => {
  // A paused node gets no new tasks, so both stacks start on `w`.
  await nodes.pause('m')
  for (const name of ['plain', 'edited'])
    await deploy({ name, text: composeFileWith(['./conf:/conf']).replace('"1000"', 'root'), files: { conf: 'given' } })
  await nodes.activate('m')
  const changedFlags = async () =>
    (await volumes.list()).items.flatMap(({ name, isUnchanged }) => (/plain|edited/.test(name) ? !isUnchanged : []))
  await eventually('both copies are checked', async () => (await changedFlags()).join() === 'false,false')
  await sh('edited_app', 'echo changed > /conf')
  await eventually('the change is seen', async () => (await changedFlags()).join() === 'true,false')
  await worker.stop()
  await eventually('the task has moved', async () => (await running('plain_app')).some(({ nodeName }) => nodeName === 'm'))
  t.same(await sh('plain_app', 'cat /conf'), ['given'])
  t.match((await tasks.why('edited_app.1')).text, '/skein-files/edited/conf')
})
