/** Reads a peer's systemd unit, and writes the files that start the peer. Pure. @see systemd.syntax(7), systemd.exec(5) */
import { commandText } from '../../base/text/command-text.js'
import { ownMark } from '../../model/legacy-text/markers.js'
import { peerOomScore } from '../../runtime/drivers/process/oom-score.js'

export const serverPaths = {
  /** Holds a folder for each version, the link `current`, and `node_modules/acme-client` for all of them. */
  versions: '/opt/skein',
  command: '/usr/local/bin/skein',
  dir: '/var/lib/skein',
  env: '/etc/skein.env',
  /**
   * Exists until the first start has succeeded. It contains the join string, or is empty on the server that bootstraps the
   * cluster.
   */
  firstStart: '/etc/skein.join',
  /** Exists while the peer runs with older settings than its files have. */
  dueRestart: '/run/skein.restart',
  /** A server that is prepared for routed networks has one of these two, depending on whether its kernel has WireGuard. */
  wireGuardModule: '/etc/modules-load.d/skein.conf',
  wireGuardSockets: '/etc/tmpfiles.d/skein.conf',
  needrestart: '/etc/needrestart/conf.d/skein.conf',
  unit: (name: string) => `/etc/systemd/system/${name}`,
  dropIn: (name: string) => `/etc/systemd/system/${name}.d/zz-skein.conf`,
} as const

/** The settings parsed from a unit and its drop-ins. */
export interface UnitText {
  /** The words of `ExecStart` up to `up`. */
  readonly program: readonly string[]
  /** The words after `up`. Specifiers and variables are not expanded, so a literal % or $ is doubled. */
  readonly flags: readonly string[]
  /** The file whose `ExecStart` counts. */
  readonly startFile: string
  readonly env: Readonly<Record<string, string>>
  readonly envFiles: readonly string[]
}

/** A peer's unit as skein wants it. */
export interface UnitSetup {
  readonly name: string
  readonly dir: string
  readonly flags: readonly string[]
  /** The user's own unit, if there is one. It stays, and gets a drop-in. */
  readonly adopted: UnitText | undefined
  /** The name of the folder that `current` leads to. It begins with the version. */
  readonly folder: string
}

const orderLines = `# At shutdown, the peer moves its tasks while these units still run. It detects the shutdown through D-Bus.
After=network-online.target docker.service dbus.service
# The nodes may reach each other through one of these VPNs. A unit that does not exist is ignored.
After=wg-quick@wg0.service tailscaled.service zerotier-one.service netbird.service nebula.service`

const escapes: Readonly<Record<string, string>> = { n: '\n', t: '\t', r: '\r', s: ' ' }

/** Reads the output of `systemctl cat`. Returns undefined unless the unit runs `skein up`. */
export function readUnit(text: string): UnitText | undefined {
  const unit = { start: [] as string[], startFile: '', env: [] as string[], envFiles: [] as string[] }
  let file = ''
  for (const line of text
    .replace(/^[ \t]*[#;](?! \/).*\n/gm, '')
    .replaceAll('\\\n', ' ')
    .split('\n')) {
    file = /^# (\/\S+\.(?:service|conf))$/.exec(line)?.[1] ?? file
    const [, key, value = ''] = /^\s*(\w+)\s*=\s*(.*)/s.exec(line.trimEnd()) ?? []
    if (key === 'ExecStart') [unit.start, unit.startFile] = [splitWords(value), file]
    if (key === 'Environment') unit.env = value === '' ? [] : [...unit.env, ...splitWords(value)]
    if (key === 'EnvironmentFile') unit.envFiles = value === '' ? [] : [...unit.envFiles, value.replace(/^-/, '')]
  }
  const { start, startFile, envFiles } = unit
  const at = start.findIndex((word, index) => word === 'up' && /skein(?:\/.*cli\.js)?$/.test(start[index - 1] ?? ''))
  const env = Object.fromEntries(unit.env.map((pair) => pair.split(/=(.*)/s, 2)))
  return at < 0 ? undefined : { program: start.slice(0, at), flags: start.slice(at + 1), startFile, env, envFiles }
}

function splitWords(line: string): string[] {
  const words = line.match(/(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|\\.|[^ \t"'\\])+/gs) ?? []
  const unescaped = (text: string) => text.replace(/\\(.)/gs, (_, letter) => escapes[letter] ?? letter)
  const part = /"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|(\\.)/gs
  return words.map((word) => word.replace(part, (_, double, single, bare) => unescaped(double ?? single ?? bare)))
}

function joinWords(words: readonly string[]): string {
  return words.map((word) => (/^[\w@%+=:,./[\]-]+$/.test(word) ? word : `"${word.replace(/["\\]/g, '\\$&')}"`)).join(' ')
}

/** The word that systemd expands to this text. */
export function systemdLiteral(text: string): string {
  return text.replace(/[%$]/g, '$&$&')
}

/** The words that the peer receives. Only the specifiers that make sense in its flags are known. */
export function expandUnitArgs(words: readonly string[], hostname: string, env: UnitText['env']): string[] {
  const known: UnitText['env'] = { '%%': '%', $$: '$', '%H': hostname, '%l': hostname.replace(/\..*/, ''), '%S': '/var/lib' }
  return words.flatMap((word) =>
    /^\$\w+$/.test(word)
      ? splitWords(env[word.slice(1)] ?? '')
      : word.replace(/%.|\$\$|\$\{(\w+)\}/g, (all, name) => (name === undefined ? (known[all] ?? all) : (env[name] ?? ''))),
  )
}

/** Reads an environment file. Like systemd, it ignores a line that begins with `export`. */
export function readEnv(text: string): Record<string, string> {
  const lines = text.matchAll(/^[ \t]*(\w+)[ \t]*=[ \t]*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|([^\n]*))/gm)
  const pairs = [...lines].map(([, name, double, single, bare = '']) => [
    name,
    double?.replace(/\\(["\\`$])/g, '$1') ?? single ?? bare.trim().replace(/\\(.)/g, '$1'),
  ])
  return Object.fromEntries(pairs)
}

/** Sets variables in an environment file, or removes those that are null. All other lines stay. */
export function changeEnv(text: string, changes: Readonly<Record<string, string | null>>): string {
  const present = readEnv(text)
  const changed = Object.entries(changes).filter(([name, value]) => (present[name] ?? null) !== value)
  if (changed.length === 0) return text
  const remaining = text
    .split('\n')
    .filter((line) => line !== '' && !changed.some(([name]) => line.split('=')[0]?.trim() === name))
  const added = changed.flatMap(([name, value]) => (value === null ? [] : `${name}="${value.replace(/["\\`$]/g, '\\$&')}"`))
  return [...remaining, ...added, ''].join('\n')
}

/** By path, the `skein` command, the unit or its drop-in, and the unit's exemption from needrestart. */
export function unitFiles(setup: UnitSetup): Record<string, string> {
  const { name, adopted } = setup
  const unit = adopted
    ? { [serverPaths.dropIn(name)]: dropInText(setup, adopted) }
    : { [serverPaths.unit(name)]: unitText(setup) }
  return { [serverPaths.command]: commandScript(setup.dir), ...unit, [serverPaths.needrestart]: needrestartText(name) }
}

/** Ubuntu's automatic updates restart each unit that uses a replaced library, on all servers at about the same time. */
function needrestartText(unit: string): string {
  return `${ownMark} Restart the peers yourself, one at a time.\n$nrconf{override_rc}{qr(^${unit.replace(/\W/g, '\\$&')}$)} = 0;\n`
}

function commandScript(dir: string): string {
  return `#!/bin/sh
${ownMark}
# The link is resolved once, so a running peer keeps loading its own version.
version=$(readlink -f ${serverPaths.versions}/current)
# A command asks this server's peer, unless another peer or a context is chosen.
case $1 in up | restore | demo | server | context) ;; *)
  if [ -z "\${SKEIN_DIR+1}\${SKEIN_CONNECT+1}\${SKEIN_CONTEXT+1}" ] && [ ! -e .skein ] &&
    ! grep -qs '"current"' "\${XDG_CONFIG_HOME:-$HOME/.config}/skein/contexts.json"; then
    export SKEIN_DIR=${commandText([dir])}
  fi
esac
PATH=$PATH:$version/bin exec "$version/bin/node" "$version/dist/npm/cli.js" "$@"
`
}

const serviceLines = `Type=notify
NotifyAccess=all
TimeoutStartSec=300
# A task that runs out of memory ends alone.
OOMPolicy=continue
EnvironmentFile=-${serverPaths.env}
EnvironmentFile=-${serverPaths.firstStart}
ExecStartPost=+/bin/rm -f ${serverPaths.firstStart}`

function dropInText(setup: UnitSetup, { program, flags, startFile, env }: UnitText): string {
  // The manual's units find skein's command on the PATH. Their own line stays in force until a setting changes.
  const isRetained =
    program.join(' ') === '/usr/bin/env skein' && env.PATH === undefined && joinWords(flags) === joinWords(setup.flags)
  const start = `ExecStart=\nExecStart=${serverPaths.command} up ${joinWords(setup.flags)}\n`
  return `${ownMark}\n[Unit]\n${orderLines}\n\n[Service]\n${serviceLines}\n${isRetained && startFile !== serverPaths.dropIn(setup.name) ? '' : start}`
}

function unitText(setup: UnitSetup): string {
  const dir = joinWords([systemdLiteral(setup.dir)])
  return `${ownMark} Changes of the flags in ExecStart are kept. For other changes, use systemctl edit.
[Unit]
Description=skein peer
# The peer outlives a restart of the engine.
Wants=network-online.target docker.service
${orderLines}
# The other servers may be away for any time.
StartLimitIntervalSec=0

[Service]
User=skein
SupplementaryGroups=docker
# For the names of services, ports below 1024, and self-fencing while the engine hangs. Tasks inherit none.
AmbientCapabilities=CAP_NET_ADMIN CAP_NET_BIND_SERVICE CAP_KILL
StateDirectory=skein
StateDirectoryMode=0700
${serviceLines}
# A server that has lost its directory must not found a second cluster.
ExecStartPre=/bin/sh -c '[ -e "$$0/identity.json" ] || [ -e ${serverPaths.firstStart} ] || [ -n "$$SKEIN_JOIN" ] || { echo "$$0 holds no peer; run skein server add again, or skein restore"; exit 1; }' ${dir}
ExecStart=${serverPaths.command} up ${joinWords(setup.flags)}
# Removes self-fencing containers after a crash that has also ended the peer's helper.
ExecStopPost=-${serverPaths.command} fence --dir ${dir}
Restart=on-failure
RestartSec=2
# Wrong flags, and failures that no restart mends.
RestartPreventExitStatus=2 78
# With --keep-tasks the proxy outlives the peer, so only the peer is signalled.
KillMode=process
TimeoutStopSec=90
# When memory runs out, the kernel ends tasks before the peer and its proxy.
OOMScoreAdjust=${peerOomScore}

[Install]
WantedBy=multi-user.target
`
}
