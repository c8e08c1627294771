/** Makes the kernel deliver a bridge's virtual addresses to the proxy, through the programs `ip` and `iptables`. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { formatSubnet } from '../../../../model/traffic/subnet.js'
import { type NetworkBridge, virtualRangeOf } from '../../../drivers/container-names.js'
import { ignore } from '../splice.js'
import { devicesIn, installScript, type Rules, removeScript } from './rules.js'

/** Another program may hold the lock of iptables for a while. */
const timeoutMs = 30_000

/** A user may choose a bridge's name, and the name becomes part of the rules. */
export const deviceForm = /^\w[-\w.]{0,14}$/

/** Makes the whole range local. The route vanishes with the bridge. */
export async function claimRange(bridge: NetworkBridge): Promise<void> {
  if (!deviceForm.test(bridge.device)) throw new Error('the name of a bridge may have only letters, digits, -, _ and .')
  await route('replace', bridge)
}

export function hasDevice(device: string): boolean {
  return existsSync(`/proc/sys/net/ipv4/conf/${device}`)
}

/** A bridge without ports carries no packets. It only holds the route of a range, and marks the range's chains as in use. */
export async function addDevice(device: string): Promise<void> {
  await run('ip', ['link', 'add', device, 'up', 'type', 'bridge'])
}

export async function removeDevice(device: string): Promise<void> {
  await run('ip', ['link', 'delete', device])
}

/** Without br_netfilter a direct connection is routed, which the engine normally switches on. */
export async function isForwarding({ device }: NetworkBridge): Promise<boolean> {
  return (await readFile(`/proc/sys/net/ipv4/conf/${device}/forwarding`, 'latin1').catch(() => '')).startsWith('1')
}

export function savedRules(): Promise<string> {
  return run('iptables-save', [])
}

export async function install(bridge: NetworkBridge, rules: Rules): Promise<void> {
  await restore(installScript(bridge, rules, await savedRules()))
}

export async function uninstall(bridge: NetworkBridge): Promise<void> {
  await route('delete', bridge).catch(ignore) // the bridge may be gone already
  await restore(removeScript(bridge.device, await savedRules()))
}

/** Removes the rules of bridges that no longer exist. */
export async function sweep(saved: string): Promise<void> {
  const present = new Set((await readFile('/proc/net/dev', 'utf8')).match(/\S+(?=:)/g))
  for (const device of devicesIn(saved).filter((each) => !present.has(each)))
    await restore(removeScript(device, saved)).catch(ignore) // another peer of this host may have been faster
}

function route(verb: string, bridge: NetworkBridge): Promise<string> {
  return run('ip', ['route', verb, 'local', formatSubnet(virtualRangeOf(bridge)), 'dev', bridge.device, 'table', 'local'])
}

export function restore(script: string): Promise<string> {
  return run('iptables-restore', ['--noflush', '--wait'], script)
}

function run(program: string, args: readonly string[], input = ''): Promise<string> {
  const env = { PATH: `${process.env.PATH ?? '/usr/bin:/bin'}:/usr/sbin:/sbin` }
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, { env, timeout: timeoutMs, maxBuffer: 64 * 1024 ** 2 }, (error, stdout, stderr) => {
      if (error === null) resolve(stdout)
      else if (error.code === 'ENOENT') reject(new Error(`${program} is missing; install iproute2 and iptables`))
      else if (/not permitted|permission denied/i.test(stderr))
        reject(new Error('the peer may not configure the network; run it as root, or with CAP_NET_ADMIN'))
      else reject(new Error(`${program} failed: ${stderr.trim() || error.message}`))
    })
    child.stdin?.on('error', ignore).end(input)
  })
}
