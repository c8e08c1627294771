/** An image from a laptop to three nodes: through the cluster, and through a registry with TLS. The two take turns. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect } from '../../lib/index.js'
import { eventually, type Lab, type TestEngine } from '../../test/support/engine.js'
import { labAddress } from '../../test/support/lab.js'
import { type LabPeer, upInLab } from '../../test/support/lab-peer.js'
import { selfSigned } from '../../test/support/self-signed.js'
import { atMost, median, type Row, timesRival } from '../report.js'

const registry = `${labAddress}:5443`
const command = ['sleep', '1000']
const nameOf = (image: string): string => image.replace(':', '-')

export async function imageRows(lab: Lab, megabytes: number, runs: number): Promise<readonly Row[]> {
  const laptop = await lab.startEngine()
  const engines = await Promise.all([1, 2, 3].map(() => lab.addMachine().startEngine()))
  await Promise.all([laptop.importBusybox(), startRegistry(lab.dir())])
  const peers: LabPeer[] = []
  for (const engine of engines)
    peers.push(await upInLab(engine, `n${peers.length}`, peers[0] ? ['--join', peers[0].invite?.manager ?? ''] : []))
  const cluster = await connect(peers[0]?.invite?.manager ?? '')

  async function throughSkein(image: string): Promise<void> {
    await cluster.images.push(image, { socket: laptop.socket })
    const name = nameOf(image)
    const spec = { name, mode: 'global', task: { image, command, stopGraceMs: 0 } } as const
    await cluster.services.create(spec)
    await eventually('three tasks run', async () => (await cluster.services.get(name)).running === 3)
  }

  try {
    // The first container of a node also sets up its network.
    await throughSkein('busybox')
    await eventually('all three vote', async () => (await cluster.clusterStatus()).quorum.voters === 3)
    const { term } = await cluster.clusterStatus()
    const pids = (await cluster.nodes.list()).items.map(({ description }) => description?.pid ?? 0)
    const idle = pids.map(residentMegabytes)
    let extraMegabytes = 0
    const sampler = setInterval(() => {
      extraMegabytes = Math.max(extraMegabytes, ...pids.map((pid, at) => residentMegabytes(pid) - (idle[at] ?? 0)))
    }, 20).unref()
    const [ours, theirs, changes] = [[], [], []] as [number[], number[], number[]]
    for (let run = 0; run < runs; run++) {
      await build(lab, laptop, 'busybox', 'app:1', megabytes)
      ours.push(await secondsOf(() => throughSkein('app:1')))
      await build(lab, laptop, 'app:1', 'app:2', 1)
      const before = receivedMegabytes()
      await throughSkein('app:2')
      changes.push(Math.max(...receivedMegabytes().map((after, at) => after - (before[at] ?? 0))))
      // Only now, because a node removes the layers that no service needs.
      for (const image of ['app:1', 'app:2']) {
        await cluster.services.remove(nameOf(image), { wait: true, deadlineMs: 120_000 })
        await cluster.images.remove(image)
      }
      await build(lab, laptop, 'busybox', `${registry}/app:${run}`, megabytes)
      theirs.push(await secondsOf(() => throughRegistry(laptop, engines, `${registry}/app:${run}`)))
    }
    clearInterval(sampler)
    const bar = (await laptop.hasContainerdStore()) ? 2 : 1.2
    return [
      timesRival(`an image of ${megabytes} MB to three nodes, s`, median(ours), median(theirs), bar, 'less'),
      atMost('received by a node when a layer of 1 MB is new', Number(Math.max(...changes).toFixed(2)), 2, 'MB'),
      atMost('images: extra memory of a peer', Math.round(extraMegabytes), 100, 'MB'),
      atMost('images: elections', (await cluster.clusterStatus()).term - term, 0, ''),
    ]
  } finally {
    await cluster.stop()
    await Promise.all(peers.map((peer) => peer.end('SIGKILL')))
  }
}

async function startRegistry(dir: string): Promise<void> {
  const [pem, config] = [join(dir, 'registry.pem'), join(dir, 'config.yml')]
  writeFileSync(pem, selfSigned(`IP:${labAddress}`))
  const http = { addr: registry, tls: { certificate: pem, key: pem } }
  writeFileSync(config, JSON.stringify({ version: '0.1', storage: { filesystem: { rootdirectory: join(dir, 'data') } }, http }))
  spawn('docker-registry', ['serve', config], { stdio: 'ignore' }).unref()
  await eventually('the registry listens', () => fetch(`http://${registry}/`).then(Boolean, () => false))
}

/** Adds one layer of random bytes. */
async function build(lab: Lab, { docker }: TestEngine, base: string, name: string, megabytes: number): Promise<void> {
  const context = lab.dir()
  writeFileSync(join(context, 'Dockerfile'), `FROM ${base}\nCOPY data /data-${megabytes}\n`)
  writeFileSync(join(context, 'data'), randomBytes(megabytes * 1e6))
  await succeeded(docker.buildImage(spawn('tar', ['-C', context, '-c', '.']).stdout, { t: name }))
  rmSync(context, { recursive: true })
}

async function throughRegistry(laptop: TestEngine, engines: readonly TestEngine[], Image: string): Promise<void> {
  await succeeded(laptop.docker.getImage(Image).push({ authconfig: { username: '', password: '', serveraddress: registry } }))
  await Promise.all(
    engines.map(async ({ docker }) => {
      await succeeded(docker.pull(Image))
      await (await docker.createContainer({ Image, Cmd: command })).start()
    }),
  )
}

async function succeeded(response: Promise<NodeJS.ReadableStream>): Promise<void> {
  const output = await text(await response)
  if (output.includes('"error')) throw new Error(output.slice(-500))
}

async function secondsOf(work: () => Promise<void>): Promise<number> {
  const beganMs = performance.now()
  await work()
  return Math.round((performance.now() - beganMs) / 10) / 100
}

function residentMegabytes(pid: number): number {
  return (Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1024) / 1e6
}

/** What the lab's bridge has sent to each machine, heartbeats and the log included. */
function receivedMegabytes(): readonly number[] {
  const lines = readFileSync('/proc/net/dev', 'utf8').match(/^\s*m\d+:.*/gm) ?? []
  return lines.sort().map((line) => Number(line.split(':')[1]?.trim().split(/\s+/)[8]) / 1e6)
}
