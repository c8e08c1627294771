/**
 * Tests that `skein task cp` streams. Copying 1 GB may add at most 100 MB to the memory of each process: the CLI, the manager
 * that relays the data, and the worker. It uses real Docker engines in a sandbox (the lab).
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { shellOf } from '../../../../support/compose.js'
import { enterLab, eventually } from '../../../../support/engine.js'
import { cliMain } from '../../../../support/engine-cli.js'
import { upInLab } from '../../../../support/lab-peer.js'

const lab = await enterLab()
const timeout = 1_500_000
t.setTimeout(timeout)
const [first, second] = [await lab.startEngine(), await lab.addMachine().startEngine()]
await second.importBusybox()
const manager = await upInLab(first, 'h1')
const worker = await upInLab(second, 'h2', ['--join', manager.invite?.worker ?? ''])
t.teardown(() => worker.end('SIGTERM').then(() => manager.end('SIGTERM')))
const [dir, peerDir] = [lab.dir(), `${first.dir}/h1`]
const { run } = shellOf(first.socket, peerDir)

function megabytesOf(pid: number | undefined, field: 'VmRSS' | 'VmHWM'): number {
  const [, kilobytes = 0] = new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? []
  return (Number(kilobytes) * 1024) / 1e6
}

function startCopy(...args: string[]) {
  const child = spawn(process.execPath, [cliMain, '--dir', peerDir, 'task', 'cp', ...args], { cwd: dir })
  let peak = 0
  const timer = setInterval(() => (peak = Math.max(peak, megabytesOf(child.pid, 'VmHWM'))), 10)
  const exited = once(child, 'exit').finally(() => clearInterval(timer))
  return Promise.all([exited, text(child.stderr)]).then(([[code], stderr]) => ({ code, stderr, peak }))
}

t.test('1 GB is copied in and out in bounded memory, and an interrupted copy fails', { timeout }, async (t) => {
  await run(dir, 'skein service create --name box --constraint node.name==h2 --volume data:/data --image busybox -- sleep 9999')
  await run(dir, 'echo small >small; head -c 1000000 /dev/urandom >part; for n in $(seq 1000); do cat part; done >large')
  const small = await startCopy('small', 'box:/data')
  for (const args of [
    ['large', 'box:/data'],
    ['box:/data/large', 'back'],
  ]) {
    // Writing 5 resets a process's peak.
    for (const { pid } of [manager, worker]) writeFileSync(`/proc/${pid}/clear_refs`, '5')
    const before = { manager: megabytesOf(manager.pid, 'VmRSS'), worker: megabytesOf(worker.pid, 'VmRSS') }
    const { peak, ...outcome } = await startCopy(...args)
    t.strictSame(outcome, { code: 0, stderr: '' })
    const added = {
      'the command line': peak - small.peak,
      'the manager': megabytesOf(manager.pid, 'VmHWM') - before.manager,
      'the worker': megabytesOf(worker.pid, 'VmHWM') - before.worker,
    }
    for (const [who, megabytes] of Object.entries(added))
      t.ok(megabytes <= 100, `cp ${args.join(' ')} adds ${Math.round(megabytes)} MB to ${who}`)
  }
  await run(dir, 'cmp large back; rm large back; mkdir cut; echo old >cut/large')

  const cut = startCopy('box:/data/large', 'cut')
  await eventually('the copy has begun', async () => (await run(dir, 'ls -A cut')).stdout.includes('.skein-'))
  await worker.end('SIGKILL')
  t.not((await cut).code, 0)
  t.equal((await run(dir, 'ls -A cut; cat cut/large')).stdout, 'large\nold\n')
})
