/** Injects packet loss into a test peer's Linux network namespace, using nftables. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import type { Network } from './network.js'

/** Filter rules for the packets that arrive at a peer's namespace. */
export interface PacketFilterRules {
  /** Part of all packets that is dropped at random: 0 to 1. */
  readonly lossRate?: number
  /** Whether datagrams (UDP) are dropped. */
  readonly datagrams?: 'pass' | 'drop'
}

/** Why packets cannot be filtered here; undefined when they can. */
export function packetFilterSkipReason(): string | undefined {
  const { error, status } = spawnSync('nft', ['--version'])
  return error === undefined && status === 0 ? undefined : 'filtering packets needs the command nft (nftables)'
}

/** Replaces the peer's inbound filter rules. Empty rules let everything pass. */
export async function filterPackets(
  network: Network,
  peer: number,
  { lossRate = 0, datagrams = 'pass' }: PacketFilterRules,
): Promise<void> {
  const rules = [
    ...(datagrams === 'drop' ? ['meta l4proto udp drop'] : []),
    ...(lossRate > 0 ? [`iifname != "lo" numgen random mod 1000 < ${Math.round(lossRate * 1000)} drop`] : []),
  ]
  const table = 'table inet skein_faults'
  const chain = ['chain arriving {', 'type filter hook input priority 0; policy accept;', ...rules, '}']
  // Create the table first, so that the delete also succeeds on the first call.
  const lines = [table, `delete ${table}`, ...(rules.length > 0 ? [`${table} {`, ...chain, '}'] : [])]
  const [file, args] = network.command(peer, 'nft', ['-f', '-'])
  const child = spawn(file, args, { stdio: ['pipe', 'ignore', 'pipe'] })
  const output: Buffer[] = []
  child.stderr.on('data', (part: Buffer) => output.push(part))
  child.stdin.on('error', () => undefined) // it ended before it had read all, and its exit code says so
  child.stdin.end(`${lines.join('\n')}\n`)
  const [code] = (await once(child, 'close')) as [number | null]
  if (code !== 0) throw new Error(`nft failed: ${Buffer.concat(output).toString().trim()}`)
}
