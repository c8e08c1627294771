/**
 * The interactive mode of `skein demo`. It starts a local cluster of five peers with a web service, and lets the user kill and
 * restart peers, scale and roll out updates from the keyboard.
 */
import { messageOf } from '../../../base/errors.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import type { Status } from '../../../protocol/contract/status.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import type { DemoCluster } from './context.js'
import { DemoFleet, type DemoPeer } from './fleet.js'
import { rollOutBad, rollOutGood } from './rollouts.js'
import { scaleOnceAvailable } from './scaling.js'
import { bootstrapDemoCluster, deployWeb } from './scenario.js'
import { type DemoProcess, drawDemoFrame, paint } from './screen.js'
import { DemoTraffic, describeCounts } from './traffic.js'

const refreshMs = 250
const requestTimeoutMs = 2_000
const eventsRetained = 100
const service = 'demo_web'

/** The latest known state of the cluster. `cluster` is set once it has been bootstrapped. */
interface ClusterView {
  cluster: DemoCluster | undefined
  traffic?: DemoTraffic
  status: Status | undefined
  nodes: readonly Node[]
  tasks: readonly Task[]
}

interface LiveDemo {
  readonly fleet: DemoFleet
  readonly scene: ClusterView
  readonly ending: AbortController
  print(text: string): void
  draw(): void
}

/**
 * Runs until the user quits, and returns the exit code. Redraws a table on a terminal, and otherwise prints one line per change.
 */
export async function playLive(out: NodeJS.WriteStream, keyboard: NodeJS.ReadStream, keep: 'keep' | 'remove'): Promise<number> {
  const ending = new AbortController()
  const end = (): void => ending.abort()
  // The demo owns its process: it is the command line, not a host application.
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, end)
  const fleet = await DemoFleet.open(keep)
  const interactive = out.isTTY === true && keyboard.isTTY === true
  const demo = createLiveDemo(out, fleet, ending, interactive)
  const { print, draw, scene } = demo
  fleet.onGossip = print
  const redraw = setInterval(draw, refreshMs)
  try {
    if (interactive) {
      out.write('\u001b[2J')
      listenToKeys(keyboard, demo)
    }
    print('starting five processes')
    const bootstrapped = await beforeAbort(bootstrapDemoCluster(fleet, print), ending.signal)
    if (bootstrapped === undefined) return 130
    scene.cluster = bootstrapped.cluster
    scene.traffic = await DemoTraffic.open(fleet)
    await deployWeb(bootstrapped.cluster, scene.traffic)
    print(`web created, 5 replicas, on ${scene.traffic.url}`)
    scene.traffic.start().catch((error: unknown) => print(messageOf(error)))
    await watchUntilEnded(bootstrapped.cluster, demo)
    return 0
  } catch (error) {
    print(`the demo failed: ${messageOf(error)}`)
    return 1
  } finally {
    end()
    clearInterval(redraw)
    scene.traffic?.stop()
    if (interactive) {
      keyboard.setRawMode(false)
      keyboard.pause()
      out.write('\n')
    }
    out.write('stopping everything…\n')
    await scene.cluster?.[Symbol.asyncDispose]()
    await fleet.stop()
    for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.off(name, end)
    out.write(`stopped; ${keep === 'keep' ? `kept ${fleet.dir}` : 'nothing is left behind'}\n`)
  }
}

function createLiveDemo(out: NodeJS.WriteStream, fleet: DemoFleet, ending: AbortController, interactive: boolean): LiveDemo {
  const startedMs = performance.now()
  const events: { readonly atMs: number; readonly text: string }[] = []
  const scene: ClusterView = { cluster: undefined, status: undefined, nodes: [], tasks: [] }
  const draw = (): void => {
    if (!interactive) return
    const { status, nodes, tasks, traffic } = scene
    const requests = traffic && `${traffic.url} · ${describeCounts(traffic.total)}`
    const processes = fleet.peers.map((peer) => processOf(fleet, peer))
    const size = { width: out.columns ?? 100, height: out.rows ?? 30 }
    out.write(paint(drawDemoFrame({ status, processes, nodes, tasks, events, requests, nowMs: Date.now(), ...size })))
  }
  const print = (text: string): void => {
    // Stopping the peers fails the calls in progress. Those errors are not shown once the user has quit.
    if (ending.signal.aborted || events.at(-1)?.text === text) return
    const atMs = performance.now() - startedMs
    events.push({ atMs, text })
    if (events.length > eventsRetained) events.shift()
    if (interactive) draw()
    else out.write(`${(atMs / 1_000).toFixed(1).padStart(5)}s  ${text}\n`)
  }
  return { fleet, scene, ending, print, draw }
}

function processOf(fleet: DemoFleet, peer: DemoPeer): DemoProcess {
  const { name, role, ready } = peer
  const pid = peer.process?.pid
  const gossip = fleet.livenessReports.of(name)
  // A peer reports only changes, so the members that it knew when it started count as alive.
  if (pid !== undefined && fleet.alive(peer))
    return { name, role, gossip: gossip ?? (ready && 'alive'), lifecycle: { state: 'running', pid } }
  return { name, role, gossip, lifecycle: { state: ready === undefined ? 'starting' : 'dead' } }
}

function listenToKeys(keyboard: NodeJS.ReadStream, { fleet, scene, print, ending }: LiveDemo): void {
  const kill = async (peer: DemoPeer): Promise<void> => {
    const pid = peer.process?.pid
    await fleet.kill(peer)
    print(`you killed ${peer.name} (SIGKILL ${pid})`)
  }
  // Scale requests run in sequence, because each builds on the previous replica count.
  let scaling: Promise<void> = Promise.resolve()
  const scaleBy = (cluster: DemoCluster, step: number): Promise<void> => {
    const managers = fleet.peers.filter(({ role }) => role === 'manager')
    if (managers.filter((peer) => fleet.alive(peer)).length * 2 <= managers.length)
      print('scaling waits for a quorum: press r to revive a manager')
    scaling = scaling.then(async () => {
      const replicas = await scaleOnceAvailable(cluster.services, service, step, ending.signal)
      if (replicas !== undefined) print(`scaled web to ${replicas}`)
    })
    const scaled = scaling
    scaling = scaling.catch(() => undefined) // the caller gets the error, and the next request still runs
    return scaled
  }
  // A good update that began during a bad one would inherit its command.
  let isRolling = false
  const roll = async (what: string, action: () => Promise<string>): Promise<void> => {
    if (isRolling) return print('a rollout is in progress: wait for it to finish')
    isRolling = true
    print(`rolling out ${what}`)
    try {
      print(await action())
    } finally {
      isRolling = false
    }
  }
  const actions: Record<string, (cluster: DemoCluster) => Promise<void>> = {
    k: async () => {
      const leader = scene.nodes.find((node) => node.leader)
      const peer = fleet.peers.find(({ name }) => name === leader?.name)
      if (peer === undefined || !fleet.alive(peer)) print('there is no leader: wait for the election, or press r')
      else await kill(peer)
    },
    w: async () => {
      const worker = fleet.peers.find((peer) => peer.role === 'worker' && fleet.alive(peer))
      if (worker === undefined) print('no worker is running: press r')
      else await kill(worker)
    },
    r: async () => {
      const dead = fleet.peers.find((peer) => !fleet.alive(peer))
      if (dead === undefined) return print('all five peers are running')
      await fleet.start(dead)
      print(`${dead.name} is back, from its directory`)
    },
    u: (cluster) => roll('a new release', async () => `web runs release ${await rollOutGood(cluster)}`),
    b: (cluster) => roll('a release that crashes', async () => `rolled back: ${(await rollOutBad(cluster)).reason}`),
    '+': (cluster) => scaleBy(cluster, 1),
    '-': (cluster) => scaleBy(cluster, -1),
  }
  keyboard.setRawMode(true)
  keyboard.setEncoding('utf8')
  // Typed fast or pasted, several keys arrive as one text.
  keyboard.on('data', (text: string) => {
    for (const key of text) {
      if (key === 'q' || key === '\u0003') return ending.abort()
      const action = actions[key]
      if (action === undefined || ending.signal.aborted) continue
      if (scene.cluster === undefined) print('please wait: the cluster is bootstrapping')
      else action(scene.cluster).catch((error: unknown) => print(messageOf(error)))
    }
  })
  keyboard.resume()
}

async function watchUntilEnded(cluster: DemoCluster, { scene, print, ending: { signal } }: LiveDemo): Promise<void> {
  let leader = ''
  let lastCounts = ''
  while (!signal.aborted) {
    try {
      const call = { signal, deadlineMs: requestTimeoutMs }
      // Fetch and show the status first. It is the only call that does not wait for a leader.
      const status = await cluster.clusterStatus(call)
      scene.status = status
      const { leaderName = leader, term } = status
      if (leaderName !== leader) print(`${leaderName} leads, term ${term}`)
      leader = leaderName
      const [nodes, tasks] = await Promise.all([cluster.nodes.list(call), cluster.tasks.list({ service }, call)])
      scene.nodes = nodes.items
      scene.tasks = tasks.items
      const { desired, running } = await cluster.services.get(service, call)
      const extra = running > desired ? `, plus ${running - desired} about to stop` : ''
      if (`${running}/${desired}` !== lastCounts) print(`web ${Math.min(running, desired)} of ${desired} running${extra}`)
      lastCounts = `${running}/${desired}`
    } catch (error) {
      if (!signal.aborted) print(`waiting: ${messageOf(error)}`)
    }
    await beforeAbort(new Promise((resolve) => setTimeout(resolve, refreshMs)), signal)
  }
}

/** undefined when the signal came first; the work is then left to fail when its peers are stopped. */
async function beforeAbort<T>(work: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  work.catch(() => undefined) // when the signal wins nobody waits for it
  if (signal.aborted) return undefined
  let onAbort = (): void => {}
  const aborted = new Promise<undefined>((resolve) => {
    onAbort = () => resolve(undefined)
    signal.addEventListener('abort', onAbort, { once: true })
  })
  try {
    return await Promise.race([work, aborted])
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
}
