/**
 * Fixtures for testing the server installer's planners without ssh. A `ServerInfo` is what the installer learns by inspecting a
 * host.
 */
import type { ServerPlanInput } from '../../../../lib/frontends/servers/draft.js'
import type { ServerInfo } from '../../../../lib/frontends/servers/inspect.js'
import type { ServerWork } from '../../../../lib/frontends/servers/plan.js'
import { expandUnitArgs, readEnv, readUnit, serverPaths } from '../../../../lib/frontends/servers/unit.js'
import { ownMark } from '../../../../lib/model/legacy-text/markers.js'

export const build = { skein: '0.6.0-aaaaaaaaaa', acme: '5.4.0-bbbbbbbbbb', acmeCommand: 'npm install acme-client' }

/** The Debian host hN at 10.0.0.N, with Docker and without skein. */
export function freshServer(n: number, more: Partial<ServerInfo> = {}): ServerInfo {
  return {
    target: `admin@h${n}`,
    machine: `m${n}`,
    hostname: `h${n}`,
    platform: 'Linux x86_64',
    isDebian: true,
    hasSystemd: true,
    hasGlibc: true,
    docker: 'running',
    addresses: [`10.0.0.${n}`],
    interfaces: [],
    routedAddress: `10.0.0.${n}`,
    listeners: [],
    freeBytes: { versions: 2 ** 33, dir: 2 ** 33 },
    ufw: undefined,
    networkTools: ['ip'],
    hasWireGuardModule: true,
    nodes: [],
    folders: [],
    current: undefined,
    acme: undefined,
    files: { [serverPaths.env]: '' },
    isRestartDue: false,
    dir: serverPaths.dir,
    unit: undefined,
    identity: undefined,
    ...more,
  }
}

/** The server as it would be after the planned work. */
export function afterInstall(work: ServerWork): ServerInfo {
  const { info, name, address, folder } = work
  const files = { ...info.files, ...work.files }
  const text = files[serverPaths.unit('skein.service')] ?? ''
  const unit = readUnit(`# ${serverPaths.unit('skein.service')}\n${text}`)
  const env = readEnv(files[serverPaths.env] ?? '')
  const role = work.start === 'found' || work.isPromoted ? 'manager' : (info.identity?.role ?? 'worker')
  const state = { name: 'skein.service', isOwn: text.startsWith(ownMark), isActive: true, isEnabled: true, manual: undefined }
  return {
    ...info,
    docker: 'running',
    files,
    folders: [folder],
    current: folder,
    acme: work.needsAcme ? build.acme : info.acme,
    ufw: info.ufw?.concat(work.rules.map((rule) => `ufw ${rule} comment 'skein'`)),
    unit: unit && { ...unit, ...state, expanded: { flags: expandUnitArgs(unit.flags, info.hostname, env), env } },
    identity: { cluster: 'c1', node: `id-${name}`, name, role, address: `${address?.host}:${address?.port}` },
  }
}

/** The planner's input. The cluster consists of the servers whose identity names the cluster `c1`. */
export function planInputOf(servers: readonly ServerInfo[], more: Partial<ServerPlanInput> = {}): ServerPlanInput {
  const nodes = servers.flatMap(({ identity }) =>
    identity?.cluster === 'c1'
      ? { ...identity, id: identity.node, role: identity.role as 'manager', state: 'ready' as const, becoming: undefined }
      : [],
  )
  const cluster = nodes.length === 0 ? undefined : { id: 'c1', nodes }
  return { servers, cluster, build, settings: {}, chosen: {}, firewall: true, wallMs: Date.UTC(2026, 11, 1), ...more }
}
