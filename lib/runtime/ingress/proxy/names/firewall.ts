/**
 * Runs `ip` and `iptables` so that the kernel delivers traffic for a Docker bridge's virtual addresses to the proxy. A virtual
 * address is the IP to which a service's name resolves inside a container.
 */
import { readFile } from 'node:fs/promises'
import { formatSubnet } from '../../../../model/traffic/subnet.js'
import { type NetworkBridge, virtualRangeOf } from '../../../drivers/container-names.js'
import { restoreRules, runNetTool, savedRules } from '../../../drivers/net-tools.js'
import type { OwnChain } from '../../../drivers/own-chains.js'
import { ignoreError } from '../splice.js'
import { type BridgeRules, bridgeChains, devicesIn, installScript, removeScript } from './rules.js'

/** A user may choose a bridge's name, and the name becomes part of the rules. */
export const deviceForm = /^\w[-\w.]{0,14}$/

/**
 * Adds a `local` route, so that the host accepts packets for all of the bridge's virtual addresses. The route vanishes with the
 * bridge.
 */
export async function claimRange(bridge: NetworkBridge): Promise<void> {
  if (!deviceForm.test(bridge.device)) throw new Error('the name of a bridge may have only letters, digits, -, _ and .')
  await route('replace', bridge)
}

/**
 * Creates an empty bridge, which carries no packets. It only holds the route for an address range, and marks that range's
 * iptables chains as in use.
 */
export async function addDevice(device: string): Promise<void> {
  await runNetTool('ip', ['link', 'add', device, 'up', 'type', 'bridge'])
}

export async function removeDevice(device: string): Promise<void> {
  await runNetTool('ip', ['link', 'delete', device])
}

/**
 * Whether IP forwarding is on for the bridge, as Docker normally sets it. Without br_netfilter, connections that bypass the proxy
 * need it.
 */
export async function isForwarding({ device }: NetworkBridge): Promise<boolean> {
  return (await readFile(`/proc/sys/net/ipv4/conf/${device}/forwarding`, 'latin1').catch(() => '')).startsWith('1')
}

/** The host's rules. Those of these bridges and of the `other` chains are included even if their table cannot be printed. */
export function savedBridgeRules(bridges: readonly NetworkBridge[], other: readonly OwnChain[] = []): Promise<string> {
  const valid = bridges.filter(({ device }) => deviceForm.test(device))
  return savedRules([...valid.flatMap((bridge) => Object.values(bridgeChains(bridge))), ...other])
}

export async function installBridgeRules(bridge: NetworkBridge, rules: BridgeRules): Promise<void> {
  const saved = await savedBridgeRules([bridge])
  await restoreRules(installScript(bridge, rules, saved), saved)
}

export async function uninstallBridgeRules(bridge: NetworkBridge): Promise<void> {
  await route('delete', bridge).catch(ignoreError) // the bridge may be gone already
  const saved = await savedBridgeRules([bridge])
  await restoreRules(removeScript(bridge, saved), saved)
}

/** Removes the rules of bridges that no longer exist. */
export async function removeStaleBridgeRules(saved: string): Promise<void> {
  const present = new Set((await readFile('/proc/net/dev', 'utf8')).match(/\S+(?=:)/g))
  for (const device of devicesIn(saved).filter((each) => !present.has(each)))
    await restoreRules(removeScript({ device }, saved), saved).catch(ignoreError) // another peer of this host may have been faster
}

function route(action: string, bridge: NetworkBridge): Promise<string> {
  return runNetTool('ip', [
    'route',
    action,
    'local',
    formatSubnet(virtualRangeOf(bridge)),
    'dev',
    bridge.device,
    'table',
    'local',
  ])
}
