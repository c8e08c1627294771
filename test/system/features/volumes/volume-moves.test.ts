/**
 * Tests moving, exporting, importing and restoring volumes between two real Docker engines, in a sandbox (the lab). The manager
 * is `m`, and the worker `w` has a small disk. In the API, a copy is a volume snapshot. The tests build on each other.
 */
import { execFile, execFileSync, spawn } from 'node:child_process'
import { createReadStream, existsSync, mkdirSync, readFileSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { createPeer, dockerDriver, type ServiceSpec } from '../../../../lib/index.js'
import { readAttributes, writeAttributes } from '../../../../lib/runtime/files/mirror/attributes.js'
import { enterLab, eventually, type TestEngine } from '../../../support/engine.js'
import { cliFile, upInLab } from '../../../support/lab-peer.js'

const lab = await enterLab()
const [managerEngine, workerEngine] = await Promise.all([
  lab.startEngine(),
  lab.addMachine().startEngine({ diskBytes: 96 * 1024 ** 2 }),
])
await managerEngine.importBusybox()
for await (const _ of await workerEngine.docker.loadImage(await managerEngine.docker.getImage('busybox').get()));
await managerEngine.importBusybox('store:1', { changes: ['VOLUME /lib/db/data'] })
for await (const _ of await workerEngine.docker.loadImage(await managerEngine.docker.getImage('store:1').get()));
const dir = lab.dir()
const manager = await createPeer({
  name: 'm',
  dir,
  listen: `${lab.here.address}:0`,
  drivers: [dockerDriver({ socket: managerEngine.socket })],
})
const worker = await upInLab(workerEngine, 'w', ['--join', await manager.invite('worker')])
t.teardown(async () => {
  await worker.end('SIGKILL')
  await manager.stop()
})
const { services, tasks, volumes, nodes } = manager
const wait = { wait: true }

const pathOf = (engine: TestEngine, volume: string): string => `${engine.dir}/data/volumes/${volume}/_data`
const sh = (script: string, cwd: string): string => execFileSync('sh', ['-c', script], { cwd, encoding: 'utf8' })
/** Describes each file's type, mode, owner, links and time, and some contents. Throws if `sparse` is no longer a sparse file. */
const listing = (cwd: string): string =>
  sh(
    `find . -mindepth 1 ! -name log -printf '%p %y %m %U:%G %n %Ts %l\\n' | sort; cat f; cksum < sparse; test $(du -k sparse | cut -f1) -lt 300`,
    cwd,
  )
const linesIn = (path: string): number[] => readFileSync(`${path}/log`, 'utf8').trim().split('\n').map(Number)

/** Appends consecutive numbers to /data/log, and continues from the last one after a restart. */
const counter = 'trap "exit 0" TERM; n=$(tail -n1 /data/log); while :; do n=$((n+1)); echo $n >> /data/log; sleep 0.1; done'
const db: ServiceSpec = {
  name: 'db',
  task: { image: 'busybox', command: ['sh', '-c', counter], mounts: [{ type: 'volume', source: 'rows', target: '/data' }] },
  update: { monitorMs: 0 },
}
let expected = ''

t.test('a move keeps every line and every property of the files, and leaves nothing behind', async (t) => {
  await nodes.pause('w')
  await services.create(db, wait)
  await nodes.activate('w')
  const fill =
    'mkdir d; echo one > f; ln f d/g; ln -s /etc/passwd l; mkfifo p; truncate -s 200M sparse; echo end >> sparse; chown -h 70:71 f d l; chmod 4750 f; touch -hd 2001-02-03 f d l'
  sh(fill, pathOf(managerEngine, 'rows'))
  expected = listing(pathOf(managerEngine, 'rows'))

  await workerEngine.docker.createVolume({ Name: 'rows' })
  await t.rejects(volumes.move('rows', 'w'), /w already has a volume rows/)
  await workerEngine.docker.getVolume('rows').remove()
  sh('head -c 100M /dev/zero > big', pathOf(managerEngine, 'rows'))
  await t.rejects(volumes.move('rows', 'w', wait), /has failed: w: the disk is full/)
  sh('rm big', pathOf(managerEngine, 'rows'))

  t.match(await volumes.move('rows', 'w', wait), { phase: 'done', from: 'm', to: 'w' })
  t.equal(listing(pathOf(workerEngine, 'rows')), expected)
  const lines = linesIn(pathOf(workerEngine, 'rows'))
  t.same(
    lines,
    Array.from(lines, (_line, index) => index + 1),
  )
  t.notOk(existsSync(pathOf(managerEngine, 'rows')))
})

t.test('a volume exported from a running task can be imported, and a bad archive changes nothing', async (t) => {
  const file = `${lab.dir()}/rows.tar`
  await volumes.exportFile('rows', file)
  const unpacked = lab.dir()
  sh(`tar -xpf ${file} --numeric-owner`, unpacked)
  t.equal(listing(unpacked), expected)
  await t.rejects(volumes.import('rows', [readFileSync(file)]), /w already has a volume rows; replace its data with --force/)
  await t.rejects(volumes.import('again', [readFileSync(file)], { to: 'm' }), /the link "\.\/l" leads outside its directory/)
  const line = `gzip -1 < ${file} | "${process.execPath}" ${cliFile} volume import again --to m --outside-links --dir ${dir}`
  await new Promise((resolve, reject) => execFile('sh', ['-c', line], (error) => (error ? reject(error) : resolve(null))))
  t.equal(listing(pathOf(managerEngine, 'again')), expected)

  const full = await buffer(volumes.export('again'))
  /** A stale, longer partial file must not end up in the export. */
  writeFileSync(`${file}.part`, full)
  truncateSync(`${file}.part`, full.length * 3)
  await volumes.exportFile('again', file)
  t.ok(readFileSync(file).equals(full))
})

t.test('an import takes the output of a program that ends at once, and reports a file that is missing', async (t) => {
  const source = lab.dir()
  writeFileSync(`${source}/f`, 'small')
  await volumes.import('small', spawn('tar', ['-c', '-C', source, '.']).stdout, { to: 'm' })
  t.equal(readFileSync(`${pathOf(managerEngine, 'small')}/f`, 'utf8'), 'small')
  await t.rejects(volumes.import('small', createReadStream(`${source}/none`), { force: true }), /ENOENT/)
  for (const { id } of (await volumes.copies()).items) await volumes.discard(id)
})

t.test('a snapshot that was damaged on its node is not restored', async (t) => {
  const { id } = await volumes.copy('small', wait)
  sh('printf smell > 0/f', pathOf(workerEngine, `skein-copy-${id}`))
  await t.rejects(volumes.restore('small', { force: true, wait: true }), new RegExp(`the snapshot ${id} on w .* damaged`))
  t.equal(sh('cat f', pathOf(managerEngine, 'small')), 'small')
  await volumes.discard(id)
})

t.test('an export fails if its volume is restored meanwhile', async (t) => {
  const archive = await buffer(volumes.export('small'))
  sh('head -c 64M /dev/zero > big', pathOf(managerEngine, 'small'))
  const stalled = volumes.export('small')[Symbol.asyncIterator]()
  await stalled.next()
  await volumes.import('small', [archive], { force: true })
  await t.rejects(buffer({ [Symbol.asyncIterator]: () => stalled }), /was restored during its export/)
  for (const { id } of (await volumes.copies()).items) await volumes.discard(id)
})

const needsAcls = { skip: !existsSync('/usr/bin/setfacl') && 'setfacl is not installed' }

t.test("a move takes the image's VOLUME inside a mount along, and keeps ACLs", needsAcls, async (t) => {
  const mounts = [{ type: 'volume', source: 'outer', target: '/lib/db' } as const]
  const command = ['sh', '-c', 'cd /lib/db; echo start >> data/rows; cp data/rows seen; exec sleep 1000']
  const seenOn = (engine: TestEngine): string => sh('cat seen 2>&1 || true', pathOf(engine, 'outer'))
  await nodes.pause('w')
  await services.create({ ...db, name: 'store', task: { image: 'store:1', command, stopGraceMs: 0, mounts } }, wait)
  await nodes.activate('w')
  await eventually('it has written', async () => seenOn(managerEngine) === 'start\n')
  sh('umask 77; touch é.pdf; setfacl -m u:33:rw é.pdf', pathOf(managerEngine, 'outer'))
  const attributes = { 'security.NTACL': 'a', 'trusted.gfid': 'b', 'user.owner': 'c' }
  const file = (engine: TestEngine): string => Buffer.from(`${pathOf(engine, 'outer')}/é.pdf`).toString('latin1')
  writeAttributes(file(managerEngine), '0', { ...readAttributes(file(managerEngine), '0'), ...attributes })
  t.notOk((await volumes.move('outer', 'w', wait)).omissions?.length)
  await eventually('it goes on with its rows', async () => seenOn(workerEngine) === 'start\nstart\n')
  t.match(sh('getfacl -n é.pdf', pathOf(workerEngine, 'outer')), 'user:33:rw-\ngroup::---\nmask::rw-')
  t.has(readAttributes(file(workerEngine), '0'), attributes)
  await services.remove('store')
})

t.test('a directory that both nodes see is not moved', async (t) => {
  const source = `${lab.dir()}/data`
  mkdirSync(source)
  await nodes.pause('w')
  const mounts = [{ type: 'bind', source, target: '/data', createSource: true } as const]
  await services.create(
    { ...db, name: 'files', task: { image: 'busybox', command: ['sleep', '1000'], stopGraceMs: 0, mounts } },
    wait,
  )
  await nodes.activate('w')
  await t.rejects(volumes.move(source, 'w'), /both nodes see the same one/)
  symlinkSync('elsewhere', `${source}/l`)
  await t.rejects(volumes.move(source, 'w'), /w already has a directory/)
  await services.remove('files')
})

// The worker may report its disk as full for a moment afterwards, so no later test moves anything to it.
t.test(
  'on a small disk an archive that is too large is refused, and a forced import warns that it cannot be undone',
  async (t) => {
    const source = lab.dir()
    const archiveOf = (script: string) => spawn('sh', ['-c', `${script}; tar -c .`], { cwd: source }).stdout
    await volumes.import('tight', archiveOf('echo first > f'), { to: 'w' })
    sh('head -c 60M /dev/zero > big', pathOf(workerEngine, 'tight'))
    await t.rejects(
      volumes.import('tight', [await buffer(archiveOf('head -c 40M /dev/zero > f'))], { force: true }),
      /the disk is full/,
    )
    t.same([sh('ls; cat f', pathOf(workerEngine, 'tight')), (await volumes.copies()).items], ['big\nf\nfirst\n', []])
    const { warnings, undo } = await volumes.import('tight', archiveOf('echo second > f'), { force: true })
    t.match(warnings, [/cannot be undone: w needs .* more disk space/])
    t.same([sh('ls; cat f', pathOf(workerEngine, 'tight')), undo], ['f\nsecond\n', undefined])
  },
)

t.test('after its host is lost, a task suggests the newest snapshot, which is restored only on request', async (t) => {
  const backup = { cron: '* * * * * *', keep: 1, before: ['sh', '-c', 'echo dumped > /data/dump'] }
  await services.update('db', (spec) => ({ ...spec, backup }))
  await eventually('a copy is kept', async () => (await volumes.copies()).items.some(({ kind }) => kind === 'copy'))
  await worker.end('SIGKILL')
  await eventually('the copy is offered', async () =>
    /the newest snapshot of the volume rows is \d+ s old, on m: `skein volume restore rows`/.test((await tasks.why('db.1')).text),
  )
  t.notOk(existsSync(pathOf(managerEngine, 'rows')))
  t.match(await volumes.restore('rows', wait), { phase: 'done', to: 'm' })
  t.equal(readFileSync(`${pathOf(managerEngine, 'rows')}/dump`, 'utf8'), 'dumped\n')
  // `replaced` is the previous data, which remains on the lost node.
  t.match((await volumes.copies()).items, [{ kind: 'replaced', nodeName: 'w' }, { kind: 'copy' }])

  await t.rejects(volumes.restore('rows'), /replace its data with --force/)
  sh('rm dump', pathOf(managerEngine, 'rows'))
  await volumes.restore('rows', { ...wait, force: true })
  t.ok(existsSync(`${pathOf(managerEngine, 'rows')}/dump`))
})
