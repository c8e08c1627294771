/**
 * Tests that no process of the process driver's tasks outlives its peer. The guardian is a helper process that kills them when
 * the peer dies. It finds them by process group, and by their mark, the value of SKEIN_GUARD in their environment. The driver
 * also stores the mark in the file `guard`, for its next start. `host.js` stands in for the peer.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { processDriver } from '../../../../../lib/runtime/drivers/index.js'
import { Guardian } from '../../../../../lib/runtime/drivers/process/guardian.js'
import { isRunning } from '../../../../../lib/runtime/drivers/process/proc-table.js'

const host = fileURLToPath(new URL('./host.js', import.meta.url))

/** Starts a long-lived child, and prints its own pid and the child's. */
const spawnsChild = ['sh', '-c', 'sleep 1000 & echo $$ $!; wait']
const ignoresSignals = ['sh', '-c', "trap '' TERM INT HUP; echo $$; while :; do sleep 0.05; done"]
const spawnsDetachedChild = [
  process.execPath,
  '-e',
  `const away = require('child_process').spawn('sleep', ['1000'], { detached: true, stdio: 'ignore' })
   away.unref(); console.log(process.pid, away.pid); setInterval(() => {}, 1000)`,
]

for (const signal of ['SIGKILL', 'SIGTERM', 'SIGSEGV'] as const) {
  t.test(
    `nothing a task started outlives a peer that ${signal} ends`,
    { skip: process.platform !== 'linux' && 'needs Linux' },
    async (t) => {
      const peer = await startHost(t, { commands: [spawnsChild, ignoresSignals, spawnsDetachedChild, spawnsChild] })
      t.equal(peer.pids.length, 7)
      t.ok(peer.pids.every(isRunning), 'all run')
      const guardian = guardianOf(peer.pid)
      t.ok(guardian !== undefined && isRunning(guardian), 'so does the guardian')
      process.kill(peer.pid, signal)
      await peer.ended
      await allGone(t, [...peer.pids, requirePid(guardian)])
    },
  )
}

t.test(
  'a signal to the group of the peer, as from Ctrl-C, reaches neither tasks nor guardian',
  { skip: process.platform !== 'linux' && 'needs Linux' },
  async (t) => {
    const peer = await startHost(t, { commands: [spawnsChild] })
    const guardian = requirePid(guardianOf(peer.pid))
    for (const pid of [...peer.pids, guardian]) {
      t.not(groupOf(pid), groupOf(peer.pid), 'another group')
      t.not(sessionOf(pid), sessionOf(peer.pid), 'another session')
    }
    process.kill(guardian, 'SIGTERM')
    process.kill(guardian, 'SIGINT')
    process.kill(guardian, 'SIGHUP')
    t.ok(isRunning(guardian), 'the guardian ignores termination signals')
    process.kill(-groupOf(peer.pid), 'SIGINT')
    await peer.ended
    await allGone(t, [...peer.pids, guardian])
  },
)

t.test(
  'a guardian that is killed is replaced by one that knows the tasks',
  { skip: process.platform !== 'linux' && 'needs Linux' },
  async (t) => {
    const peer = await startHost(t, { commands: [spawnsChild] })
    const first = requirePid(guardianOf(peer.pid))
    process.kill(first, 'SIGKILL')
    await until(() => ![undefined, first].includes(guardianOf(peer.pid)))
    const second = requirePid(guardianOf(peer.pid))
    process.kill(peer.pid, 'SIGKILL')
    await peer.ended
    await allGone(t, [...peer.pids, first, second])
  },
)

for (const moved of ['left where it was', 'moved', 'copied'] as const) {
  t.test(
    `when peer and guardian are killed at once, the next start on the directory, ${moved}, kills what is left`,
    { skip: process.platform !== 'linux' && 'needs Linux' },
    async (t) => {
      const dir = join(t.testdir(), 'tasks')
      const peer = await startHost(t, { dir, commands: [spawnsChild, spawnsDetachedChild] })
      // Stopped, so that the peer cannot start another guardian first.
      process.kill(peer.pid, 'SIGSTOP')
      // Other peers detect a dead peer by this Unix socket. Remove it, so that none of them cleans up the leftovers.
      rmSync(join(secretsOf(dir), '.alive'), { force: true })
      process.kill(requirePid(guardianOf(peer.pid)), 'SIGKILL')
      process.kill(peer.pid, 'SIGKILL')
      await peer.ended
      t.ok(peer.pids.every(isRunning), 'orphans, for now')
      const next = moved === 'left where it was' ? dir : `${dir}-${moved}`
      if (moved === 'moved') renameSync(dir, next)
      if (moved === 'copied') cpSync(dir, next, { recursive: true })
      const driver = processDriver({ dir: next })
      await driver.recover?.([])
      await allGone(t, peer.pids)
      await driver.close?.()
    },
  )
}

t.test(
  'a start on a copy of the directory of a running peer leaves its tasks and their secrets alone',
  { skip: process.platform !== 'linux' && 'needs Linux' },
  async (t) => {
    const dir = join(t.testdir(), 'tasks')
    const printPid = ['sh', '-c', 'echo $$; exec sleep 1000']
    const peer = await startHost(t, { dir, commands: [printPid, spawnsDetachedChild], secrets: { password: 'hunter2' } })
    const secrets = secretsOf(dir)
    const hadSecrets = existsSync(secrets) // false on systems without /dev/shm
    for (const where of ['here', 'in a container']) {
      const copy = `${dir}-copied ${where}`
      cpSync(dir, copy, { recursive: true })
      const guard = join(copy, 'guard')
      // The file's last line identifies the peer's process. Replace it with one from another pid namespace, whose pid is unused
      // here or belongs to another process.
      if (where !== 'here') writeFileSync(guard, readFileSync(guard, 'utf8').replace(/.*$/, '7 0 pid:[1]'))
      const driver = processDriver({ dir: copy })
      await driver.recover?.([])
      await driver.close?.()
      t.ok(peer.pids.every(isRunning), `of one that runs ${where}`)
      t.equal(existsSync(secrets), hadSecrets)
      t.same(readdirSync(join(copy, 'task-host.1.1')), ['1.log'], 'only the logs of the copied tasks are kept')
    }
    process.kill(peer.pid, 'SIGKILL')
    await peer.ended
    await allGone(t, peer.pids)
  },
)

t.test(
  'the mark finds a process that was never registered with the guardian',
  { skip: process.platform !== 'linux' && 'needs Linux' },
  async (t) => {
    const guardian = new Guardian('mark-of-this-test')
    guardian.ensure()
    const unregistered = spawn('sleep', ['1000'], {
      env: { PATH: process.env.PATH, SKEIN_GUARD: 'mark-of-this-test' },
      detached: true,
      stdio: 'ignore',
    })
    const other = spawn('sleep', ['1000'], {
      env: { PATH: process.env.PATH, SKEIN_GUARD: 'mark-of-another' },
      detached: true,
      stdio: 'ignore',
    })
    t.teardown(() => other.kill('SIGKILL'))
    const [, signal] = await Promise.all([guardian.close(), once(unregistered, 'exit').then(([, signal]) => signal)])
    t.equal(signal, 'SIGKILL')
    t.ok(isRunning(requirePid(other.pid)), 'and leaves others alone')
  },
)

t.test('a group that was forgotten is not killed', async (t) => {
  const guardian = new Guardian('mark-of-forgetting')
  guardian.ensure()
  const retained = spawn('sleep', ['1000'], { detached: true, stdio: 'ignore' })
  const killed = [1, 2].map(() => spawn('sleep', ['1000'], { detached: true, stdio: 'ignore' }))
  t.teardown(() => retained.kill('SIGKILL'))
  const ends = killed.map((child) => once(child, 'exit'))
  for (const child of [killed[0], retained, killed[1]]) guardian.watch(requirePid(child?.pid))
  guardian.forget(requirePid(retained.pid))
  // Closing the guardian has the same effect as the peer's death: it kills the groups that it still watches.
  await guardian.close()
  await Promise.all(ends)
  t.ok(isRunning(requirePid(retained.pid)))
})

t.test('the replacement of a killed guardian receives all groups, marked or not', async (t) => {
  const guardian = new Guardian('mark-of-replacement')
  guardian.ensure()
  const child = spawn('sleep', ['1000'], { detached: true, stdio: 'ignore' })
  t.teardown(() => child.kill('SIGKILL'))
  const ended = once(child, 'exit')
  guardian.watch(requirePid(child.pid))
  const first = requirePid(guardian.pid)
  process.kill(first, 'SIGKILL')
  await until(() => ![undefined, first].includes(guardian.pid))
  await guardian.close()
  const [, signal] = await ended
  t.equal(signal, 'SIGKILL')
})

t.test('a guardian does not keep its host process alive', async (t) => {
  const peer = await startHost(t, { commands: [['sh', '-c', 'echo $$']] })
  const [code] = (await peer.ended) as [number]
  t.equal(code, 0)
})

/** The peer's secrets directory, on systems with /dev/shm. */
function secretsOf(dir: string): string {
  return `/dev/shm/skein-${readFileSync(join(dir, 'guard'), 'utf8').split('\n')[0]}`
}

interface Host {
  readonly pid: number
  /** The pids that the tasks printed. */
  readonly pids: readonly number[]
  readonly ended: Promise<unknown>
}

async function startHost(
  t: { teardown(action: () => unknown): void },
  input: { dir?: string; commands: string[][]; secrets?: Record<string, string> },
): Promise<Host> {
  const child = spawn(process.execPath, [host, JSON.stringify(input)], { stdio: ['ignore', 'pipe', 'inherit'], detached: true })
  const ended = once(child, 'exit')
  t.teardown(() => child.kill('SIGKILL'))
  const [line] = (await once(createInterface(child.stdout), 'line')) as [string]
  const { lines } = JSON.parse(line) as { lines: string[] }
  const pids = lines.flatMap((line) => line.split(' ').map(Number))
  t.teardown(() => {
    for (const pid of pids) if (isRunning(pid)) process.kill(pid, 'SIGKILL')
  })
  return { pid: requirePid(child.pid), pids, ended }
}

/** A missing pid must not default to 0, because that would signal the test's own process group. */
function requirePid(pid: number | undefined): number {
  if (pid === undefined) throw new Error('the process is not running')
  return pid
}

function guardianOf(peer: number): number | undefined {
  for (const pid of readdirSync('/proc').map(Number).filter(Number.isInteger)) {
    if (parentOf(pid) === peer && readFileSync(`/proc/${pid}/cmdline`, 'latin1').includes('\0skein-guardian\0')) return pid
  }
  return undefined
}

/** Fields of /proc/PID/stat after the name: state, parent, group, session. */
function statOf(pid: number): string[] {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'latin1')
    return text.slice(text.lastIndexOf(')') + 2).split(' ')
  } catch {
    return [] // it ended
  }
}
const parentOf = (pid: number): number => Number(statOf(pid)[1])
const groupOf = (pid: number): number => Number(statOf(pid)[2])
const sessionOf = (pid: number): number => Number(statOf(pid)[3])

/** Polls until the condition holds or the test times out. Only a parent is notified when a process exits. */
async function until(holds: () => boolean): Promise<void> {
  while (!holds()) await sleep(10)
}

async function allGone(t: { ok(found: unknown, message: string): unknown }, pids: readonly number[]): Promise<void> {
  await until(() => !pids.some(isRunning))
  t.ok(true, `${pids.length} processes are gone`)
}
