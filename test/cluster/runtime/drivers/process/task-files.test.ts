/**
 * Tests how the process driver gives secrets and configs to tasks as files, and removes them again, even after a crash.
 *
 * A peer's files are in a directory named after its mark, an id that is also in the file `guard`. A liveness socket there shows
 * other peers that the owner still runs. The guardian is a helper process that cleans up when the peer dies. `host.js` stands in
 * for a peer that tests can kill.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import type { Assigned, RuntimeDriver, Unit } from '../../../../../lib/runtime/drivers/driver.js'
import { processDriver } from '../../../../../lib/runtime/drivers/index.js'
import { hasOwnerExited, LivenessSocket } from '../../../../../lib/runtime/drivers/process/liveness-socket.js'
import { findMarked } from '../../../../../lib/runtime/drivers/process/proc-table.js'
import {
  findDeadPeers,
  isTmpfs,
  removeOwnFiles,
  removeSharedFiles,
  sharedMemory,
  TaskFiles,
} from '../../../../../lib/runtime/drivers/process/task-files.js'
import { assigned } from '../task.js'

const host = fileURLToPath(new URL('./host.js', import.meta.url))
const neverAborted = new AbortController().signal
const isLinux = process.platform === 'linux'
const needsLinux = { skip: isLinux ? false : 'finds processes in /proc' }
/** Prints its secrets directory and keeps running. */
const waiting = ['sh', '-c', 'echo "$SKEIN_SECRETS"; exec sleep 1000']

const none: ReadonlyMap<string, Uint8Array> = new Map()
const secret = (): Map<string, Uint8Array> => new Map([['password', Buffer.from('hunter2')]])

function task(command: readonly string[], secrets: ReadonlyMap<string, Uint8Array>, configs = none): Assigned {
  return assigned({ command }, { id: 'web.1.1', slot: '1', secrets, configs })
}

async function firstLine(unit: Unit): Promise<string> {
  for await (const { text } of unit.logs({ follow: true })) return text
  throw new Error('the task ended without a line')
}

function openDriver(t: { teardown(action: () => unknown): void }, dir?: string): RuntimeDriver {
  const driver = processDriver(dir === undefined ? {} : { dir })
  t.teardown(() => driver.close?.())
  return driver
}

t.test('a task gets its secrets as private files, which are deleted when it ends', async (t) => {
  const input = secret()
  const unit = await openDriver(t, t.testdir()).prepare(task(waiting, input), neverAborted)
  await unit.start(neverAborted)
  const dir = await firstLine(unit)
  t.same(readdirSync(dir), ['password'])
  t.equal(readFileSync(join(dir, 'password'), 'utf8'), 'hunter2')
  t.equal(statSync(join(dir, 'password')).mode & 0o777, 0o400)
  for (const each of [dir, dirname(dir), dirname(dirname(dir))]) t.equal(statSync(each).mode & 0o777, 0o700)
  t.same(input.get('password'), Buffer.alloc(7), 'the copy in memory is overwritten')
  if (existsSync('/dev/shm') && isLinux) t.ok(dir.startsWith('/dev/shm/'), 'not on a disk')
  await unit.stop(10_000)
  t.notOk(existsSync(dir))
  await unit.remove()
})

t.test('a task that ends by itself, or cannot be started, leaves no secret behind', async (t) => {
  const driver = openDriver(t, t.testdir())
  const short = await driver.prepare(
    task(['sh', '-c', 'echo "$SKEIN_SECRETS"; cat "$SKEIN_SECRETS/password"'], secret()),
    neverAborted,
  )
  await short.start(neverAborted)
  await short.wait()
  const lines: string[] = []
  for await (const { text } of short.logs({})) lines.push(text)
  t.equal(lines[1], 'hunter2', 'it could read them')
  t.notOk(existsSync(lines[0] ?? '/'))
  await short.remove()
  const dir = t.testdir({ broken: '#!/no/such/interpreter\n' })
  chmodSync(join(dir, 'broken'), 0o755)
  const broken = await driver.prepare(task([join(dir, 'broken')], secret()), neverAborted)
  await t.rejects(broken.start(neverAborted))
  t.notOk(existsSync(lines[0] ?? '/'))
  await broken.remove()
})

t.test('the secrets of a task that never runs are overwritten as soon as it is stopped or fails to start', async (t) => {
  const driver = openDriver(t, t.testdir())
  const stopped = secret()
  const unit = await driver.prepare(task(waiting, stopped), neverAborted)
  t.same(stopped, secret(), 'kept until its start')
  await unit.stop(0)
  t.same(stopped.get('password'), Buffer.alloc(7))
  await t.rejects(unit.start(neverAborted), { code: 'ERR_SKEIN_ABORTED' })
  // A file cannot be a folder too: writing them fails.
  const rejected = new Map([
    ['password', Buffer.from('hunter2')],
    ['password/again', Buffer.from('hunter2')],
  ])
  const broken = await driver.prepare(task(waiting, rejected), neverAborted)
  await t.rejects(broken.start(neverAborted))
  for (const data of rejected.values()) t.same(data, Buffer.alloc(7))
})

t.test('a task without secrets and configs is given no directory', async (t) => {
  const unit = await openDriver(t, t.testdir()).prepare(
    task(['sh', '-c', 'echo "[$SKEIN_SECRETS$SKEIN_CONFIGS]"'], none),
    neverAborted,
  )
  await unit.start(neverAborted)
  t.equal(await firstLine(unit), '[]')
  await unit.wait()
  await unit.remove()
})

t.test('the secrets directory exists before any process reveals its name, so that nobody else can create it first', async (t) => {
  const dir = t.testdir({ guard: '' })
  chmodSync(join(dir, 'guard'), 0o644)
  const driver = openDriver(t, dir)
  const unit = await driver.prepare(task(['sh', '-c', 'echo "$SKEIN_GUARD"; exec sleep 1000'], none), neverAborted)
  const [mark = ''] = readFileSync(join(dir, 'guard'), 'utf8').split('\n')
  const root = isTmpfs(sharedMemory) ? join(sharedMemory, `skein-${mark}`) : join(dir, `secrets-${mark}`)
  t.equal(statSync(join(dir, 'guard')).mode & 0o777, 0o600, 'the file that names it is for nobody else')
  t.notOk(existsSync(root))
  await unit.start(neverAborted)
  t.equal(await firstLine(unit), mark)
  t.equal(statSync(root).mode & 0o777, 0o700)
  await unit.stop(10_000)
  await driver.close?.()
  t.notOk(existsSync(root))
})

t.test('closing the driver removes what is left of secrets', async (t) => {
  const driver = processDriver({ dir: t.testdir() })
  const unit = await driver.prepare(task(waiting, secret()), neverAborted)
  await unit.start(neverAborted)
  const dir = await firstLine(unit)
  await driver.close?.()
  t.notOk(existsSync(rootOf(dir)))
  await unit.stop(1_000)
})

t.test('the secrets of a peer that SIGKILL ends are gone with its tasks', needsLinux, async (t) => {
  const { child, ended, dir } = await startHost(t)
  t.equal(readFileSync(join(dir, 'password'), 'utf8'), 'hunter2')
  child.kill('SIGKILL')
  await ended
  await until(() => !existsSync(rootOf(dir)))
})

t.test(
  'when peer and guardian are killed at once, the next start on the directory removes the secrets',
  needsLinux,
  async (t) => {
    const own = t.testdir()
    const { child, ended, dir } = await startHost(t, own)
    child.kill('SIGSTOP')
    // Remove the liveness socket, so that no other peer cleans up the files.
    rmSync(join(rootOf(dir), '.alive'), { force: true })
    process.kill(guardianOf(child.pid ?? 0), 'SIGKILL')
    child.kill('SIGKILL')
    await ended
    t.ok(existsSync(join(dir, 'password')), 'left behind, for now')
    const driver = openDriver(t, own)
    await driver.recover?.([])
    t.notOk(existsSync(rootOf(dir)))
  },
)

t.test(
  'when a peer without a directory dies together with its guardian, the next start of any peer ends its tasks and secrets, and no others',
  { skip: isLinux && isTmpfs(sharedMemory) ? false : 'for files that outlive their machine’s processes in memory' },
  async (t) => {
    const [dead, living] = [await startHost(t), await startHost(t)]
    dead.child.kill('SIGSTOP')
    process.kill(guardianOf(dead.child.pid ?? 0), 'SIGKILL')
    dead.child.kill('SIGKILL')
    await dead.ended
    // A hung peer still counts as alive.
    living.child.kill('SIGSTOP')
    const unknown = join(sharedMemory, 'skein-b9b8a7c6-0000-4000-8000-000000000004')
    mkdirSync(unknown, { mode: 0o700 })
    t.teardown(() => rmSync(unknown, { recursive: true }))
    await openDriver(t).recover?.([])
    // A peer of another test may still be in the middle of the same cleanup.
    await until(() => !existsSync(rootOf(dead.dir)))
    t.same(await tasksOf(dead.dir), [])
    t.equal((await tasksOf(living.dir)).length, 1)
    t.ok(existsSync(join(living.dir, 'password')))
    t.ok(existsSync(unknown), 'a directory without a liveness socket stays too')
    living.child.kill('SIGKILL')
    await living.ended
    await until(() => !existsSync(rootOf(living.dir)))
  },
)

t.test(
  'the tasks of another container’s dead peer lose their secrets, and are killed by the first start that sees them',
  { skip: isLinux && isTmpfs(sharedMemory) ? false : 'for files that outlive their machine’s processes in memory' },
  async (t) => {
    const dead = await startHost(t)
    // This file records the peer's pid namespace. Another value makes it look like a peer of another container.
    const processes = join(rootOf(dead.dir), '.processes')
    const own = readFileSync(processes)
    writeFileSync(processes, 'pid:[1]')
    dead.child.kill('SIGSTOP')
    process.kill(guardianOf(dead.child.pid ?? 0), 'SIGKILL')
    dead.child.kill('SIGKILL')
    await dead.ended
    await openDriver(t).recover?.([])
    await until(() => !existsSync(join(dead.dir, 'password')))
    t.equal((await tasksOf(dead.dir)).length, 1)
    writeFileSync(processes, own)
    await openDriver(t).recover?.([])
    await until(() => !existsSync(rootOf(dead.dir)))
    t.same(await tasksOf(dead.dir), [])
  },
)

t.test('the files of a dead peer in another container are removed after a day', async (t) => {
  const mark = 'b9b8a7c6-0000-4000-8000-000000000006'
  const { root } = new TaskFiles(mark, undefined)
  mkdirSync(join(root, 'web.1.1'), { recursive: true, mode: 0o700 })
  t.teardown(() => rmSync(root, { recursive: true, force: true }))
  // With `tasks`, only the tasks' files are removed at first. The time of the file `.found` records the first such call.
  await removeSharedFiles(mark, 'tasks')
  await removeSharedFiles(mark, 'tasks')
  t.same(readdirSync(root), ['.found'])
  const before = Date.now() / 1_000 - 90_000
  utimesSync(join(root, '.found'), before, before)
  await removeSharedFiles(mark, 'tasks')
  t.notOk(existsSync(root))
})

t.test(
  'files in memory that a start may not remove, as those of another user, do not keep it from the directory',
  { skip: !isTmpfs(sharedMemory) && 'no tmpfs' },
  async (t) => {
    // The other user may be unable to enter the clone, or the temporary directory.
    const dir = mkdtempSync(join(sharedMemory, 'other-user-'))
    t.teardown(() => rmSync(dir, { recursive: true }))
    await openDriver(t, dir).recover?.([])
    const [mark = ''] = readFileSync(join(dir, 'guard'), 'utf8').split('\n')
    const root = join(sharedMemory, `skein-${mark}`)
    mkdirSync(join(root, 'web.1.1'), { recursive: true })
    chmodSync(root, 0)
    t.teardown(() => {
      chmodSync(root, 0o700)
      rmSync(root, { recursive: true })
    })
    // Root may remove anything, so under root the test switches to another user.
    const own = process.getuid?.() ?? 0
    const user = own === 0 ? 65534 : own
    for (const path of [dir, join(dir, 'guard')]) chownSync(path, user, -1)
    process.seteuid?.(user)
    await t.resolves(openDriver(t, dir).recover?.([]) ?? Promise.reject(new Error('it recovers nothing')))
    process.seteuid?.(own)
    t.ok(existsSync(root))
  },
)

t.test('without tmpfs the files are in the directory of the driver, where the next start finds them', async (t) => {
  const dir = t.testdir()
  const mark = 'b9b8a7c6-0000-4000-8000-000000000003'
  // The last argument is where to look for a tmpfs.
  const files = new TaskFiles(mark, dir, join(dir, 'no-such-directory'))
  t.equal(dirname(files.root), dir)
  files.write('web.1.1', { secrets: secret(), configs: none })
  t.equal(statSync(join(files.dirOf('web.1.1', 'secrets'), 'password')).mode & 0o777, 0o400)
  await files.remove('web.1.1')
  t.same(readdirSync(files.root), [])
  files.write('web.1.1', { secrets: secret(), configs: none })
  await removeOwnFiles(mark, dir)
  t.same(readdirSync(dir), [])
  t.equal(dirname(new TaskFiles(mark, undefined, dir).root), tmpdir(), 'one without a directory takes the system’s')
})

t.test('without tmpfs any peer finds the files of a dead peer that had no directory', async (t) => {
  const nowhere = join(t.testdir(), 'no-such-directory')
  const mark = 'b9b8a7c6-0000-4000-8000-000000000005'
  const files = new TaskFiles(mark, undefined, nowhere)
  t.teardown(() => files.close())
  files.write('web.1.1', { secrets: secret(), configs: none })
  const found = async () => (await findDeadPeers(nowhere)).filter((each) => each.mark === mark)
  t.same(await found(), [], 'a running peer is not reported as dead')
  // Listen on the liveness socket and close it, which leaves it as a dead peer would.
  const dead = new LivenessSocket()
  dead.show(files.root)
  dead.hide()
  // `isSeenHere` means that the peer ran in this pid namespace.
  t.same(await found(), [{ mark, isSeenHere: true }])
})

t.test('no peer is considered dead if the path of its liveness socket is too long', async (t) => {
  const dir = join(t.testdir(), 'x'.repeat(100))
  mkdirSync(dir)
  const liveness = new LivenessSocket()
  liveness.show(dir)
  t.teardown(() => liveness.hide())
  t.notOk(await hasOwnerExited(dir))
  t.same(readdirSync(dirname(dir)), [basename(dir)], 'nor is anything made beside it')
})

t.test('a directory that others may enter, or that is no directory, is not used for secrets', async (t) => {
  const files = new TaskFiles('b9b8a7c6-0000-4000-8000-000000000002', t.testdir())
  t.teardown(() => files.close())
  files.write('web.1.1', { secrets: secret(), configs: none })
  rmSync(files.root, { recursive: true })
  files.write('web.1.1', { secrets: secret(), configs: none })
  t.same(readdirSync(files.dirOf('web.1.1', 'secrets')), ['password'], 'one that is gone is made again')
  chmodSync(files.root, 0o711)
  t.throws(() => files.write('web.2.1', { secrets: secret(), configs: none }), { message: /no private directory/ })
  rmSync(files.root, { recursive: true })
  symlinkSync(t.testdir(), files.root)
  t.throws(() => files.write('web.2.1', { secrets: secret(), configs: none }), { message: /no private directory/ })
  rmSync(files.root)
})

t.test('a task id cannot escape the directory, and an invalid mark removes nothing', async (t) => {
  const dir = t.testdir({ kept: 'x' })
  const files = new TaskFiles('b9b8a7c6-0000-4000-8000-000000000001', dir)
  for (const name of ['..', '.', '../../x', 'a/b']) t.equal(dirname(dirname(files.dirOf(name, 'configs'))), files.root, name)
  for (const mark of ['', '..', '../kept', 'x', `/../..${dir}`]) {
    await removeOwnFiles(mark, dir)
    await removeSharedFiles(mark)
  }
  t.ok(existsSync(join(dir, 'kept')))
})

t.test('a task gets its configs read-only at their target paths, and they are deleted when it ends', async (t) => {
  const configs = new Map([
    ['app.conf', Buffer.from('a')],
    ['etc/app/app.conf', Buffer.from('b')],
  ])
  const driver = openDriver(t, t.testdir())
  const unit = await driver.prepare(task(['sh', '-c', 'echo "$SKEIN_CONFIGS"; exec sleep 1000'], none, configs), neverAborted)
  await unit.start(neverAborted)
  const dir = await firstLine(unit)
  t.same(readdirSync(dir, { recursive: true }).sort(), ['app.conf', 'etc', 'etc/app', 'etc/app/app.conf'])
  t.equal(readFileSync(join(dir, 'etc/app/app.conf'), 'utf8'), 'b')
  t.equal(statSync(join(dir, 'app.conf')).mode & 0o333, 0, 'nobody may write or run it')
  t.equal(statSync(dirname(dir)).mode & 0o777, 0o700)
  t.same(configs.get('app.conf'), Buffer.from('a'), 'no secret: the copy is left as it is')
  await unit.stop(10_000)
  t.notOk(existsSync(dirname(dir)))
  await unit.remove()
})

t.test('secrets and configs have separate directories, and both are deleted when the driver closes', async (t) => {
  const driver = processDriver({ dir: t.testdir() })
  const command = ['sh', '-c', 'echo "$SKEIN_SECRETS:$SKEIN_CONFIGS"; exec sleep 1000']
  const unit = await driver.prepare(task(command, secret(), new Map([['password', Buffer.from('open')]])), neverAborted)
  await unit.start(neverAborted)
  const [secrets = '', configs = ''] = (await firstLine(unit)).split(':')
  t.equal(readFileSync(join(secrets, 'password'), 'utf8'), 'hunter2')
  t.equal(readFileSync(join(configs, 'password'), 'utf8'), 'open')
  await driver.close?.()
  for (const dir of [secrets, configs]) t.notOk(existsSync(rootOf(dir)))
  await unit.stop(1_000)
})

/** The root of all task files, two levels above a task's secrets or configs. */
function rootOf(dir: string): string {
  return dirname(dirname(dir))
}

/** Processes that run with these secrets. */
function tasksOf(dir: string): Promise<unknown[]> {
  return findMarked('SKEIN_SECRETS', dir)
}

async function startHost(t: { teardown(action: () => unknown): void }, dir?: string) {
  const input = JSON.stringify({ dir, commands: [waiting], secrets: { password: 'hunter2' } })
  const child = spawn(process.execPath, [host, input], { stdio: ['ignore', 'pipe', 'inherit'], detached: true })
  const ended = once(child, 'exit')
  t.teardown(() => child.kill('SIGKILL'))
  const [line] = (await once(createInterface(child.stdout), 'line')) as [string]
  const { lines } = JSON.parse(line) as { lines: [string] }
  return { child, ended, dir: lines[0] }
}

function guardianOf(peer: number): number {
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    try {
      const [, parent] = /^\d+ \(.*\) . (\d+)/s.exec(readFileSync(`/proc/${pid}/stat`, 'utf8')) ?? []
      if (Number(parent) === peer && readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('skein-guardian')) return Number(pid)
    } catch {
      // It has ended meanwhile.
    }
  }
  throw new Error(`no guardian of ${peer}`)
}

/** Polls, because another process removes the directory. */
async function until(holds: () => boolean): Promise<void> {
  const endMs = performance.now() + 20_000
  while (!holds()) {
    if (performance.now() > endMs) throw new Error('did not happen')
    await sleep(20)
  }
}
