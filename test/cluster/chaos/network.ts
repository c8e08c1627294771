/**
 * Networks for tests with real peer processes: plain loopback, or one Linux network namespace per peer, which allows partitions.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { Namespace } from './namespace.js'

/** A direction in which packets are lost, by the peers' numbers. */
export type Cut = readonly [from: number, to: number]

/** What the peers of a run are connected by. */
export interface Network {
  /** host:port for a peer to listen on. */
  listen(peer: number): string
  /** Wraps a command line so that it runs in this peer's network namespace, if it has one. */
  command(peer: number, file: string, args: readonly string[]): readonly [file: string, args: readonly string[]]
  /** Silently drops every packet in these directions, and heals all others. Undefined if the network cannot be partitioned. */
  readonly cut: ((cuts: readonly Cut[]) => Promise<void>) | undefined
  close(): Promise<void>
}

/** All peers on 127.0.0.1: nothing can be cut. */
export const loopback: Network = {
  listen: () => '127.0.0.1:0',
  command: (_peer, file, args) => [file, args],
  cut: undefined,
  close: async () => undefined,
}

const port = 7946
/** An unused link-layer address. Packets sent there are dropped silently. */
const nowhere = '02:00:00:00:00:fe'
const lost = `lladdr ${nowhere} nud permanent dev eth0`

/** Why network namespaces are unavailable on this host, or undefined if they are available. */
export function namespaceSkipReason(): string | undefined {
  if (process.platform !== 'linux') return `network namespaces need Linux, this is ${process.platform}`
  if (process.getuid?.() !== 0) return 'network namespaces need root'
  for (const [command, from] of Object.entries({ ip: 'iproute2', unshare: 'util-linux', nsenter: 'util-linux' })) {
    if (spawnSync(command, ['--help'], { stdio: 'ignore' }).error !== undefined)
      return `network namespaces need the command ${command} (${from})`
  }
  // These links disappear with their namespace.
  const links = 'ip link add name hub type bridge && ip link add name one type veth peer name two && ip link set one master hub'
  const { status, stderr } = spawnSync('unshare', ['-n', 'sh', '-c', links], { encoding: 'utf8' })
  return status === 0 ? undefined : `network namespaces are not allowed here: ${stderr.trim().split('\n')[0]}`
}

/**
 * Creates one namespace per peer and one for the bridge, to which this process is also linked. The bridge has its own namespace
 * because host firewall rules, such as Docker's, may drop bridged packets.
 *
 * A cut sets a wrong link-layer address for the other peer, which silently drops packets in one direction. Everything disappears
 * when this process exits.
 */
export async function openNamespaces(peers: number): Promise<Network> {
  const net = unusedSubnet()
  const all = Array.from({ length: peers }, (_, peer) => peer)
  const address = (peer: number): string => `${net}.${peer + 1}`
  const hub = await Namespace.open()
  const namespaces = await Promise.all(all.map(() => Namespace.open()))
  const namespaceOf = (peer: number): Namespace => namespaces[peer] as Namespace
  // Closing the bridge's namespace removes all links, even if lingering packets keep a peer's namespace alive.
  const close = async (): Promise<void> => {
    await Promise.all([hub, ...namespaces].map((each) => each.close()))
  }
  try {
    const own = `skc-${process.pid.toString(36)}-${net.split('.')[2]}`
    await ip(hub, [
      'link add name hub type bridge',
      'link set hub up',
      `link add name own type veth peer name ${own} netns ${process.pid}`,
      ...all.map((peer) => `link add name peer${peer} type veth peer name eth0 netns ${namespaceOf(peer).pid}`),
      ...['own', ...all.map((peer) => `peer${peer}`)].map((link) => `link set ${link} master hub up`),
    ])
    await ip(undefined, [`addr add ${net}.254/24 dev ${own}`, `link set ${own} up`])
    for (const peer of all)
      await ip(namespaceOf(peer), [`addr add ${address(peer)}/24 dev eth0`, 'link set lo up', 'link set eth0 up'])
  } catch (error) {
    await close()
    throw error
  }
  let current: readonly Cut[] = []
  return {
    listen: (peer) => `${address(peer)}:${port}`,
    command: (peer, file, args) => namespaceOf(peer).command(file, args),
    async cut(cuts) {
      const [old, wanted] = [current, cuts]
      current = cuts
      await Promise.all(
        all.map(async (peer) => {
          const gone = old.filter(([from]) => from === peer).map(([, to]) => `neigh del ${address(to)} dev eth0`)
          const made = wanted.filter(([from]) => from === peer).map(([, to]) => `neigh replace ${address(to)} ${lost}`)
          if (gone.length + made.length > 0) await ip(namespaceOf(peer), [...gone, ...made])
        }),
      )
    },
    close,
  }
}

/** Sets the peer's minimum TCP retransmission timeout (default 200 ms). The timeout doubles on each retry. */
export async function resendAfter(network: Network, peer: number, ms: number): Promise<void> {
  const net = network.listen(peer).split('.').slice(0, 3).join('.')
  const [file, args] = network.command(peer, 'ip', ['route', 'change', `${net}.0/24`, 'dev', 'eth0', 'rto_min', `${ms}ms`])
  const [code] = (await once(spawn(file, args, { stdio: 'ignore' }), 'close')) as [number | null]
  if (code !== 0) throw new Error('ip route change failed')
}

/** Finds a 10.x.y subnet that no interface of this host uses. */
function unusedSubnet(): string {
  const { stdout } = spawnSync('ip', ['-4', '-o', 'addr'], { encoding: 'utf8' })
  for (let attempt = 0; ; attempt++) {
    const subnet = (process.pid + attempt) % 32_768
    const net = `10.${128 + (subnet >> 8)}.${subnet & 255}`
    if (!stdout.includes(`${net}.`)) return net
  }
}

/** @param where Default: the namespace of this process. */
async function ip(where: Namespace | undefined, lines: readonly string[]): Promise<void> {
  const batch = ['-batch', '-']
  const [file, args] = where?.command('ip', batch) ?? ['ip', batch]
  const child = spawn(file, args, { stdio: ['pipe', 'ignore', 'pipe'] })
  const output: Buffer[] = []
  child.stderr.on('data', (part: Buffer) => output.push(part))
  child.stdin.on('error', () => undefined) // it ended at an earlier line, and its exit code says so
  child.stdin.end(`${lines.join('\n')}\n`)
  const [code] = (await once(child, 'close')) as [number | null]
  if (code !== 0) throw new Error(`ip failed: ${Buffer.concat(output).toString().trim()} (${lines.join('; ')})`)
}
