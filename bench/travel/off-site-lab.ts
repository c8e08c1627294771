/** The cluster and the meters that the benchmarks of off-site backups share. */
import { execFile, execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { connect } from '../../lib/index.js'
import { eventually, type Lab, type TestEngine } from '../../test/support/engine.js'
import { cliFile, upInLab } from '../../test/support/lab-peer.js'
import { killContainers } from '../../test/system/features/rebuild/support.js'

export interface Cost {
  readonly seconds: number
  /** Of all processes in the lab, including the server and the engine. */
  readonly processorSeconds: number
}

export async function onDisk<T>(lab: Lab, action: (engine: TestEngine) => Promise<T>): Promise<T> {
  // The lab's directories lie in memory, where gigabytes do not fit and syncs cost nothing.
  const disk = mkdtempSync(join(tmpdir(), 'skein-bench-'))
  execFileSync('mount', ['--bind', disk, '/run/lab'])
  const engine = await lab.addMachine().startEngine()
  try {
    return await action(engine)
  } finally {
    await engine.kill('SIGTERM')
    execFileSync('umount', ['--lazy', '/run/lab'])
    rmSync(disk, { recursive: true, force: true })
  }
}

/** Three managers, of which the first has the engine. */
export async function startManagers(scope: { teardown(end: () => unknown): void }, lab: Lab, engine: TestEngine) {
  const first = await upInLab(engine, 'old')
  const peers = [first]
  scope.teardown(() => Promise.all(peers.map((peer) => peer.end('SIGKILL'))))
  for (const name of ['b', 'c']) {
    const [dir, joining] = [lab.dir(), ['--join', first.invite?.manager ?? '']]
    peers.push(await upInLab({ machine: lab.addMachine(), dir, socket: `${dir}/no-engine` }, name, joining))
  }
  const cluster = await connect(first.invite?.manager ?? '')
  scope.teardown(() => cluster.stop())
  await eventually('three managers vote', async () => (await cluster.clusterStatus()).quorum.voters === 3)
  return { peers, cluster, dir: `${engine.dir}/old` }
}

/** Runs `skein backup`. The added memory is that of the command and of all peers. */
export async function measureBackup(
  { peers, cluster, dir }: Awaited<ReturnType<typeof startManagers>>,
  url: string,
  env: NodeJS.ProcessEnv,
) {
  const { term } = await cluster.clusterStatus()
  const idleMb = peers.map(({ pid }) => residentMb(pid, 'VmRSS'))
  const command = promisify(execFile)(process.execPath, [cliFile, 'backup', '--dir', dir, '--to', url], { env })
  let commandMb = 0
  const watch = setInterval(() => {
    commandMb = Math.max(commandMb, residentMb(command.child.pid ?? 0, 'VmHWM'))
  }, 50)
  const cost = await costOf(() => command).finally(() => clearInterval(watch))
  const addedMb = peers.reduce((sum, { pid }, at) => sum + residentMb(pid, 'VmHWM') - (idleMb[at] ?? 0), commandMb)
  const elections = (await cluster.clusterStatus()).term - term
  return { cost, addedMb, elections, idleMb }
}

export async function wipe(engine: TestEngine): Promise<void> {
  await killContainers(engine)
  for (const { Id } of await engine.docker.listContainers({ all: true }))
    await engine.docker.getContainer(Id).remove({ force: true })
  for (const { Name } of (await engine.docker.listVolumes()).Volumes ?? []) await engine.docker.getVolume(Name).remove()
  for (const name of ['old', 'new']) rmSync(join(engine.dir, name), { recursive: true, force: true })
}

export async function costOf(action: () => Promise<unknown>): Promise<Cost> {
  const [startMs, before] = [performance.now(), processorSeconds()]
  await action()
  return { seconds: (performance.now() - startMs) / 1000, processorSeconds: processorSeconds() - before }
}

/** The lab has a process namespace of its own. A process that has ended counts with its parent. */
function processorSeconds(): number {
  const ticks = readdirSync('/proc').flatMap((pid) =>
    /^\d+$/.test(pid)
      ? readProc(pid, 'stat')
          .replace(/^.*\) /s, '')
          .split(' ')
          .slice(11, 15)
      : [],
  )
  return ticks.reduce((sum, each) => sum + Number(each), 0) / 100
}

export function residentMb(pid: number, field: 'VmRSS' | 'VmHWM'): number {
  return Number(new RegExp(`${field}:\\s*(\\d+)`).exec(readProc(pid, 'status'))?.[1] ?? 0) / 1024
}

function readProc(pid: number | string, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8')
  } catch {
    return '' // the process has ended
  }
}
