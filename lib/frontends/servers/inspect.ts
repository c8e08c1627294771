/**
 * Gathers the facts about a server that the `skein server` commands plan from: its OS, Docker, addresses, firewall, and any
 * existing skein installation. It runs only read-only shell commands.
 */
import * as v from 'valibot'
import { commandText } from '../../base/text/command-text.js'
import { ownMark } from '../../model/legacy-text/markers.js'
import { flagValue } from './settings.js'
import { type Shell, serverError } from './ssh.js'
import { expandUnitArgs, readEnv, readUnit, serverPaths, type UnitText } from './unit.js'

export interface InspectedServer {
  readonly shell: Shell
  readonly info: ServerInfo
}

export interface ServerInfo {
  readonly target: string
  /** The same for two targets that lead to one machine. */
  readonly machine: string
  readonly hostname: string
  /** As `uname -sm` prints it. */
  readonly platform: string
  /** Whether it is Debian, Ubuntu, or derived from them. */
  readonly isDebian: boolean
  readonly hasSystemd: boolean
  readonly hasGlibc: boolean
  /** `foreign`: an engine that the unit cannot use or start, such as a snap. */
  readonly docker: 'running' | 'stopped' | 'missing' | 'foreign'
  /**
   * The local address of the SSH connection, and the source addresses of the default routes. The first is the best one for other
   * servers to use.
   */
  readonly addresses: readonly string[]
  /** The addresses of all its network interfaces. */
  readonly interfaces: readonly string[]
  /** The source of the default route, which a peer advertises by itself. */
  readonly routedAddress: string | undefined
  readonly listeners: readonly { readonly isTcp: boolean; readonly port: number; readonly program: string }[]
  readonly freeBytes: { readonly versions: number; readonly dir: number }
  /** The rules of an active ufw, as the commands that add them. */
  readonly ufw: readonly string[] | undefined
  /** The installed programs among those that routed networks use. */
  readonly networkTools: readonly string[]
  /** Whether the kernel has WireGuard, or can load it. */
  readonly hasWireGuardModule: boolean
  /** The Node executables on the server that can be copied. */
  readonly nodes: readonly { readonly version: string; readonly path: string }[]
  /** The folders in /opt/skein, and the one that `current` leads to. */
  readonly folders: readonly string[]
  readonly current: string | undefined
  /** The name of the installed acme-client tarball. */
  readonly acme: string | undefined
  /** By path, the files that skein writes. A missing file is empty. */
  readonly files: Readonly<Record<string, string>>
  /** The peer still runs with older settings than its files have. */
  readonly isRestartDue: boolean
  /** The peer's data directory. */
  readonly dir: string
  readonly unit: SystemdUnit | undefined
  /** Set once a peer has begun to join or bootstrap a cluster here. `cluster` is empty until it has joined. */
  readonly identity: Readonly<Record<'cluster' | 'node' | 'name' | 'role' | 'address', string>> | undefined
  /** In a rebuild: the server's node in the cluster that wrote the backup. `isMember` is true until it has been taken over. */
  readonly survivor?: { readonly node: string; readonly name: string; readonly isMember: boolean }
}

export interface SystemdUnit extends UnitText {
  readonly name: string
  /** Whether skein has written the unit, and no drop-in replaces its command. */
  readonly isOwn: boolean
  readonly isActive: boolean
  /** Also true between the attempts of a peer that keeps failing. */
  readonly isStarting?: boolean
  readonly isEnabled: boolean
  /** The flags and the environment as the peer receives them. */
  readonly expanded: { readonly flags: readonly string[]; readonly env: UnitText['env'] }
  /** The package that the unit runs, if npm has installed it. */
  readonly manual: { readonly root: string; readonly version: string; readonly node: string } | undefined
}

const identitySchema = v.object({
  cluster: v.string(),
  node: v.string(),
  name: v.string(),
  role: v.string(),
  address: v.string(),
})

/** A copy of a distribution's Node would break with the next upgrade of libnode. */
const describeNode = `process.config.variables.node_shared ? '' : process.versions.node + ' ' + process.execPath`

const hostProbes = {
  machine: 'cat /etc/machine-id /proc/sys/kernel/random/boot_id; uname -n',
  hostname: 'uname -n',
  platform: 'uname -sm',
  os: '. /etc/os-release; echo $ID $ID_LIKE',
  systemd: '[ -d /run/systemd/system ] && echo yes',
  glibc: 'getconf GNU_LIBC_VERSION',
  dockerGroup: 'stat -Lc %G /var/run/docker.sock',
  dockerd: 'command -v dockerd',
  dockerSnap: 'ls /snap/bin/docker',
  dockerState: 'systemctl is-active docker',
  routes: 'ip route get 192.0.2.1; ip route get 2001:db8::1',
  interfaces: 'ip -o addr',
  // The kernel's tables need no further package. `ss` only adds the programs' names.
  listeners: `cd /proc/net; grep -H ':0000 0A ' tcp tcp6; grep -H ':0000 07 ' udp udp6`,
  programs: 'ss -Hlntup',
  ufw: `grep -qi '^ENABLED=.*yes' /etc/ufw/ufw.conf && ufw status | grep -qx 'Status: active' && ufw show added`,
  networkTools: 'for name in wg ip iptables-restore wireguard-go; do command -v $name >/dev/null && echo $name; done',
  wireGuardModule: '{ [ -d /sys/module/wireguard ] || modprobe -nq wireguard; } && echo yes',
  nodes: `for node in node ${serverPaths.versions}/current/bin/node; do $node -p "${describeNode}"; done`,
  folders: `ls ${serverPaths.versions}`,
  current: `basename "$(readlink -e ${serverPaths.versions}/current)"`,
  acme: `basename "$(readlink -e ${serverPaths.versions}/node_modules/acme-client)"`,
  dueRestart: `ls ${serverPaths.dueRestart}`,
  units: `cd /etc/systemd/system; grep -lE 'skein.* up( |$)' *.service *.service.d/*.conf | sed 's|\\.d/.*||' | sort -u |
    while read -r unit; do echo "@unit $unit $(systemctl is-active "$unit") $(systemctl is-enabled "$unit")"; systemctl cat "$unit"; done`,
}

/** @throws {SkeinError} ERR_SKEIN_SERVER, ERR_SKEIN_UNREACHABLE */
export async function inspectServer(shell: Shell): Promise<ServerInfo> {
  const { target } = shell
  const host = await query(shell, hostProbes)
  const hostname = host.hostname.trim()
  const found = chooseUnit(target, host.units)
  const name = found?.name ?? 'skein.service'
  const envFiles = [...new Set(found?.envFiles.filter((path) => path !== serverPaths.firstStart))]
  const written = [
    serverPaths.command,
    serverPaths.env,
    serverPaths.unit(name),
    serverPaths.dropIn(name),
    serverPaths.needrestart,
    serverPaths.wireGuardModule,
    serverPaths.wireGuardSockets,
  ]
  const files = await query(
    shell,
    Object.fromEntries([...written, ...envFiles].map((path) => [path, commandText(['cat', path])])),
  )
  const env = { ...found?.env, ...readEnv(envFiles.map((path) => files[path]).join('\n')) }
  const flags = expandUnitArgs(found?.flags ?? [], hostname, env)
  const dir = flagValue(flags, 'dir') ?? env.SKEIN_DIR ?? (found === undefined ? serverPaths.dir : '')
  if (!dir.startsWith('/')) throw serverError(target, 'unit', `${name} names no absolute directory; add --dir to its ExecStart`)
  const peer = await query(shell, {
    identity: commandText(['cat', `${dir}/identity.json`]),
    free: `for path in ${commandText([serverPaths.versions, dir])}; do until [ -e "$path" ]; do path=$(dirname "$path"); done; stat -fc '%a %S' "$path"; done`,
    manual: found === undefined || host.current.trim() !== '' ? '' : npmInstallProbe(found.program, env.PATH),
  })
  const [root = '', version = '', node] = linesOf(peer.manual)
  const [versions = 0, ofDir = 0] = linesOf(peer.free).map((line) => line.split(' ').reduce((all, each) => all * Number(each), 1))
  const routed = [...host.routes.matchAll(/ src (?!fe80:)(\S+)/g)].map(([, address = '']) => address)
  const arrival = /^(?!127\.)[\d.]+$/.test(shell.arrival ?? '') ? [shell.arrival ?? ''] : []
  const isOwn = files[serverPaths.unit(name)]?.startsWith(ownMark) === true && found?.startFile === serverPaths.unit(name)
  return {
    target,
    machine: host.machine,
    hostname,
    platform: host.platform.trim(),
    isDebian: /\b(?:debian|ubuntu)\b/.test(host.os),
    hasSystemd: host.systemd !== '',
    hasGlibc: host.glibc !== '',
    docker: dockerState(host),
    addresses: [...new Set([...arrival, ...routed])],
    interfaces: [...host.interfaces.matchAll(/ inet6? ([^\s/]+)/g)].map(([, address = '']) => address),
    routedAddress: routed[0],
    listeners: [...host.listeners.matchAll(/^(tcp|udp)6?: *\d+: \w+:(\w+)/gm)].map(([, protocol, hex]) => {
      const port = Number(`0x${hex}`)
      const program = new RegExp(`^${protocol} .*:${port} .*?"(.+?)"`, 'm').exec(host.programs)?.[1]
      return { isTcp: protocol === 'tcp', port, program: program ?? 'another program' }
    }),
    freeBytes: { versions, dir: ofDir },
    ufw: host.ufw === '' ? undefined : linesOf(host.ufw).filter((line) => line.startsWith('ufw ')),
    networkTools: linesOf(host.networkTools),
    hasWireGuardModule: host.wireGuardModule !== '',
    nodes: [...host.nodes.matchAll(/^([\d.]+) (.+)$/gm)].map(([, version = '', path = '']) => ({ version, path })),
    folders: linesOf(host.folders).filter((folder) => /^\d/.test(folder)),
    current: linesOf(host.current)[0],
    acme: linesOf(host.acme)[0]?.slice(1),
    files,
    isRestartDue: host.dueRestart !== '',
    dir,
    unit: found && {
      ...found,
      isOwn,
      expanded: { flags, env },
      manual: node === undefined ? undefined : { root, version, node },
    },
    identity: readIdentity(target, dir, peer.identity),
  }
}

/** Runs each command, and returns its stdout. A command that fails gives what it has printed. */
async function query<Name extends string>(shell: Shell, questions: Record<Name, string>): Promise<Record<Name, string>> {
  const script = Object.values(questions).map((command) => `(${command || ':'}\n) </dev/null 2>/dev/null; printf '\\0'`)
  const responses = (await shell.run(`set +e\n${script.join('\n')}`)).split('\0')
  return Object.fromEntries(Object.keys(questions).map((name, at) => [name, responses[at] ?? ''])) as Record<Name, string>
}

function linesOf(text: string): string[] {
  return text.split('\n').filter((line) => line !== '')
}

/** Among several units that run a peer, the one that is in use. */
function chooseUnit(target: string, text: string) {
  const all = text.split(/^@unit /m).flatMap((part) => {
    const [name = '', active, enabled] = part.slice(0, part.indexOf('\n')).split(' ')
    const unit = readUnit(part)
    const state = { isActive: active === 'active', isStarting: active === 'activating', isEnabled: enabled === 'enabled' }
    return unit === undefined ? [] : { ...unit, name, ...state }
  })
  const used = all.length > 1 ? all.filter(({ isActive, isEnabled }) => isActive || isEnabled) : all
  if (all.length < 2 || used.length === 1) return used[0]
  throw serverError(target, 'unit', `several units run a peer: ${all.map(({ name }) => name).join(', ')}; enable exactly one`)
}

/** A script that prints the folder, version and Node executable of a skein that npm installed. */
function npmInstallProbe(program: readonly string[], path: string | undefined): string {
  const node = program.find((word) => word.endsWith('/node')) ?? 'node'
  return `set -e; set -- ${commandText([program.at(-1) ?? '', node, path ?? ''])}; PATH=$3\${3:+:}$PATH
    cli=$(readlink -e "$(command -v "$1" || echo "$1")"); root=\${cli%/dist/npm/cli.js}; [ "$root" != "$cli" ]; echo "$root"
    "$2" -p 'require(process.argv[1]).version + "\\n" + process.execPath' "$root/package.json"`
}

/**
 * Classifies the host's Docker. It is `missing`, and so gets installed, only if there is no trace of an engine, because a second
 * engine would take over the socket's path.
 */
export function dockerState(host: Record<'dockerGroup' | 'dockerd' | 'dockerSnap' | 'dockerState', string>) {
  const group = host.dockerGroup
  if (group !== '' && group !== 'docker\n') return 'foreign'
  if (group !== '' && host.dockerState.trim() === 'active') return 'running'
  if (host.dockerSnap !== '') return 'foreign'
  if (host.dockerd !== '') return 'stopped'
  return group === '' ? 'missing' : 'foreign'
}

function readIdentity(target: string, dir: string, text: string): ServerInfo['identity'] {
  try {
    return text === '' ? undefined : v.parse(identitySchema, JSON.parse(text))
  } catch {
    throw serverError(target, 'directory', `${dir}/identity.json is damaged; restore it, or move the directory away`)
  }
}
