/** Finds out whether a flush of the host's firewall has removed the engine's rules, which only its restart brings back. */
import { readdir, readFile } from 'node:fs/promises'
import { engineChains, hasEngineRules } from '../../engine-rules.js'
import { hasDevice, savedRules } from '../../net-tools.js'
import type { EngineInfo } from '../engine-watch.js'

/** By start of the engine. */
const writesRules = new WeakMap<EngineInfo, Promise<boolean>>()

/**
 * False in case of doubt. Never rejects.
 * @param bridges The devices that containers use.
 * @param ruleset Gives the output of `nft list ruleset`, or '' if that is not known.
 */
export async function lacksEngineRules(
  info: EngineInfo,
  bridges: readonly string[],
  ruleset: () => Promise<string>,
): Promise<boolean> {
  const devices = bridges.filter(hasDevice)
  // An engine without any bridge has no rules.
  const [device = 'docker0'] = devices
  if (!hasDevice(device)) return false
  const hasRules = info.FirewallBackend?.Driver.startsWith('nftables')
    ? await ruleset().then((text) => text === '' || /^table ip docker-bridges /m.test(text))
    : await savedRules(engineChains).then(
        (saved) => hasEngineRules(saved, devices),
        () => undefined,
      )
  if (hasRules !== false) return false
  if (!writesRules.has(info)) writesRules.set(info, readWritesRules(device))
  return (await writesRules.get(info)) === true
}

/** The engine's API does not tell whether `iptables` is off. So this reads the settings of each dockerd that sees the device. */
async function readWritesRules(device: string): Promise<boolean> {
  const read = (path: string) => readFile(path, 'utf8').catch(() => '') // the process has exited, or is hidden
  const answers: boolean[] = []
  for (const pid of await readdir('/proc').catch(() => [])) {
    if ((await read(`/proc/${pid}/comm`)) !== 'dockerd\n') continue
    if (!(await read(`/proc/${pid}/net/dev`)).split(/[\s:]+/).includes(device)) continue
    const flags = await read(`/proc/${pid}/cmdline`)
    const path = /\0--config-file[=\0]([^\0]+)/.exec(flags)?.[1] ?? '/etc/docker/daemon.json'
    const config = await readFile(path, 'utf8').catch(({ code }) => (code === 'ENOENT' ? '' : undefined))
    answers.push(config !== undefined && !mayLackRules(flags, config))
  }
  return answers.length > 0 && answers.every(Boolean)
}

/**
 * Whether a healthy engine may have no rules that the host's iptables sees. A snap brings its own iptables, which may use the
 * other backend. Pure.
 * @param flags The arguments of dockerd, each followed by a NUL.
 * @param config The text of its daemon.json.
 */
export function mayLackRules(flags: string, config: string): boolean {
  return /\0--iptables=(?:0|f|false)\0|\/snap\//i.test(flags) || /"iptables"\s*:\s*false/.test(config)
}
