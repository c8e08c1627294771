/**
 * The shell scripts that install, switch, start and uninstall skein on one server. Each step is safe to interrupt and to repeat.
 * Every version has its own folder with a private Node, and the symbolic link `current` selects one.
 */
import { createReadStream } from 'node:fs'
import { commandText } from '../../base/text/command-text.js'
import { clusterLabel } from '../../model/data/volume.js'
import type { InspectedServer, ServerInfo } from './inspect.js'
import { archOf, type NodeSource, oldestNode } from './node-source.js'
import { type Shell, serverError } from './ssh.js'
import type { SkeinBuild, Tarball } from './tarball.js'
import { serverPaths, type UnitSetup, unitFiles } from './unit.js'

const stagingDir = `${serverPaths.versions}/.part`
/** Takes a lock, because a script from an interrupted command may still be running. */
const locked = 'exec 9>/run/skein.lock; flock 9'
/** A folder is built in the staging directory, and renamed only when it is complete and synced to disk. */
const enterStaging = `${locked}; mkdir -p ${stagingDir}; cd ${stagingDir}`
const commitStaging = `chmod -R u=rwX,go=rX .; sync -f .; cd /; [ -e "$1" ] || mv ${stagingDir} "$1"; rm -rf ${stagingDir}; sync -f "$1"`

/** On a new server, cloud-init or the daily upgrade may hold apt's locks. */
const aptInstall = `dpkg --configure -a || true
    for try in $(seq 60); do apt-get update 2>&1 | tee /dev/stderr | grep -q 'Could not get lock' || break; sleep 5; done
    apt-get install -qy -o Dpkg::Use-Pty=0 -o DPkg::Lock::Timeout=300`

const dockerConfig = '/etc/docker/daemon.json'

/** Sets `version` from `bin/node`, or calls `fail`. */
export const readNodeVersion = `version=$(bin/node -p process.versions.node) || case $(bin/node -v 2>&1) in
      *libatomic*) fail 'needs libatomic; install it on the server, and try again' ;;
      *) fail "does not run on $(uname -sm); it is damaged, or built for another system" ;;
    esac`

/** Docker's config with `live-restore`. Undefined if the file already decides that, or is not a JSON object. */
export function withLiveRestore(text: string): string | undefined {
  try {
    const config = JSON.parse(text.trim() || '{}')
    if (Array.isArray(config) || 'live-restore' in config) return undefined
    return `${JSON.stringify({ ...config, 'live-restore': true }, undefined, 2)}\n`
  } catch {
    return undefined // Docker reports the syntax error when it starts
  }
}

/** Runs before the package is installed, because the package starts the engine. An existing file keeps its mode. */
async function enableLiveRestore(shell: Shell): Promise<void> {
  const input = withLiveRestore(await shell.run('[ ! -e "$1" ] || cat "$1"', { args: [dockerConfig] }))
  if (input === undefined) return
  const script = `${locked}; mkdir -p "\${1%/*}"; [ ! -e "$1" ] || cp -p "$1" "$1.new"
    cat >"$1.new"; [ "$(wc -c <"$1.new")" = "$2" ]; sync "$1.new"; mv -T "$1.new" "$1"`
  await shell.run(script, { args: [dockerConfig, String(Buffer.byteLength(input))], input })
}

/** Installs Docker if it is missing, and starts it. An existing engine keeps its settings. */
export async function installDocker({ shell, info }: InspectedServer): Promise<void> {
  if (info.docker === 'missing') await enableLiveRestore(shell)
  const script = `if ! command -v dockerd || dpkg-query -Wf '\${Status}' docker.io | grep -E 'unpacked|half'; then
      ${aptInstall} --install-recommends docker.io
    fi
    systemctl enable --now docker`
  await shell.run(logged('Docker', '/var/log/skein-docker.log', script))
}

/** Leaves out recommended packages, because wireguard-tools recommends a kernel. */
export async function installPackages({ shell }: InspectedServer, packages: readonly string[]): Promise<void> {
  if (packages.length === 0) return
  const script = `${aptInstall} --no-install-recommends "$@"`
  await shell.run(logged(packages.join(', '), '/var/log/skein-packages.log', script), { args: packages })
}

/** Output goes to a file, so that a lost connection does not stop dpkg halfway. */
function logged(what: string, log: string, script: string): string {
  return `${locked}; export DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l
    trap '[ $? = 0 ] || { echo "${what} could not be installed:"; tail -n 8 ${log}; } >&2' EXIT
    { ${script}
    } </dev/null >>${log} 2>&1`
}

/** Installs this build of skein and a Node in a new version folder, unless that exists. The running peer is not affected. */
export async function uploadRelease(
  server: InspectedServer,
  { skein }: SkeinBuild,
  { folder, source }: { readonly folder: string; readonly source: NodeSource },
): Promise<void> {
  const { shell, info } = server
  if (info.folders.includes(folder)) return
  // The official builds of Node need this library, which minimal servers lack.
  if (info.isDebian && (await shell.run('ldconfig -p | grep -F libatomic.so.1 || true')) === '')
    await installPackages(server, ['libatomic1'])
  const { type, from, sha256 } = source
  const fetch = {
    file: 'cat >node.file',
    copy: 'cp "$1" node.file',
    download: `if command -v curl; then curl -fsSL --connect-timeout 20 --speed-time 60 --speed-limit 1000 -o node.file -- "$1"
      else /usr/lib/apt/apt-helper download-file "$1" node.file; fi || fail "cannot be downloaded; bring one with --node FILE"`,
  }[type]
  const script = `${locked}; rm -rf ${stagingDir}; mkdir -p ${stagingDir}/bin; cd ${stagingDir}
    from=$1; fail() { echo "Node from $from $1" >&2; rm -rf ${stagingDir}; exit 1; }
    ${fetch}
    [ -z "$2" ] || echo "$2  node.file" | sha256sum -c --status || fail "does not have the SHA-256 $2"
    if [ "$(head -c 4 node.file | tail -c 3)" = ELF ]; then mv node.file bin/node
    else tar -xOf node.file --wildcards '*bin/node' >bin/node || fail 'is damaged, or is neither the program nor an archive with bin/node'; fi
    rm -f node.file; chmod 755 bin/node
    ${readNodeVersion}
    # With binfmt_misc, a program for another architecture runs in an emulator.
    [ "$(bin/node -p process.arch)" = "$3" ] || fail "is not a Node for $3"
    printf '%s\\n' ${oldestNode} "$version" | sort -CV || fail "is $version, and skein needs ${oldestNode}"`
  await shell.run(script, { args: [from, sha256, archOf(info) ?? ''], input: type === 'file' ? createReadStream(from) : '' })
  const check = `bin/node --input-type=module -e "await import('classic-level'); await import('./dist/npm/index.js')"`
  await unpack(shell, skein, `${serverPaths.versions}/${folder}`, check)
}

/**
 * Installs acme-client in a `node_modules` that all versions share, so that an upgrade from a machine without the package does
 * not lose it.
 */
export async function uploadAcme({ shell }: InspectedServer, acme: Tarball): Promise<void> {
  const modules = `${serverPaths.versions}/node_modules`
  await shell.run(`${locked}; rm -rf ${stagingDir}; mkdir -p ${modules}`)
  await unpack(shell, acme, `${modules}/.${acme.name}`, ':')
  await link(shell, `.${acme.name}`, `${modules}/acme-client`)
}

async function unpack(shell: Shell, tarball: Tarball, folder: string, check: string): Promise<void> {
  const script = `${enterStaging}; { tar -xzm --no-same-owner && ${check}; } || { rm -rf ${stagingDir}; exit 1; }; ${commitStaging}`
  await shell.run(script, { args: [folder], input: tarball.archive() })
}

async function link(shell: Shell, to: string, path: string): Promise<void> {
  await shell.run('ln -sfn "$1" "$2.new"; mv -T "$2.new" "$2"; sync -f "$2"', { args: [to, path] })
}

/** Copies the package that npm has installed, with its neighbours and its Node. An upgrade can then switch back to it. */
export async function adoptNpmInstall({ shell, info }: InspectedServer, folder: string): Promise<void> {
  const { root = '', node = '' } = info.unit?.manual ?? {}
  const script = `${locked}; rm -rf ${stagingDir}; mkdir -p ${stagingDir}/bin ${stagingDir}/dist ${stagingDir}/node_modules; cd ${stagingDir}
    cp "$2/package.json" .; cp -r "$2/dist/npm" dist; cp "$3" bin/node
    for from in "$2/node_modules" "$(dirname "$2")"; do for package in "$from"/*; do
      case $package in */node_modules/npm | */node_modules/corepack | "$2") ;;
        */node_modules/*) [ -e "node_modules/\${package##*/}" ] || [ ! -e "$package" ] || cp -rH "$package" node_modules; esac
    done; done
    bin/node --input-type=module -e "await import('classic-level')"; ${commitStaging}`
  await shell.run(script, { args: [`${serverPaths.versions}/${folder}`, root, node] })
}

/** The unit that the server has, for the version in this folder. */
export function setupOf({ unit, dir }: ServerInfo, folder: string): UnitSetup {
  return { name: unit?.name ?? 'skein.service', dir, flags: unit?.flags ?? [], adopted: unit?.isOwn ? undefined : unit, folder }
}

/** The paths of the unit files that differ from what this release writes. */
export function outdatedFiles(info: ServerInfo, folder: string): string[] {
  return Object.entries(unitFiles(setupOf(info, folder))).flatMap(([path, text]) => (text === info.files[path] ? [] : path))
}

/** Makes an uploaded version the one that the next start runs, and fits the unit to it. */
export async function switchTo(
  { shell, info }: InspectedServer,
  folder: string,
  files = unitFiles(setupOf(info, folder)),
): Promise<void> {
  await link(shell, folder, `${serverPaths.versions}/current`)
  await writeFiles(shell, files)
}

/** Replaces the files in order, each atomically. Their contents are sent on stdin, because they may contain secrets. */
export async function writeFiles(shell: Shell, files: Readonly<Record<string, string>>): Promise<void> {
  const modeOf = (path: string) => (path === serverPaths.command ? 755 : path.startsWith('/etc/skein.') ? 600 : 644)
  const lines = Object.entries(files).map(([path, text]) => `${modeOf(path)} x${Buffer.from(text).toString('base64')} ${path}\n`)
  const script = `${locked}; while read -r mode text path; do
      mkdir -p "\${path%/*}"; (umask 077; echo "\${text#x}" | base64 -d >"$path.new"); chmod "$mode" "$path.new"
      sync "$path.new"; mv -T "$path.new" "$path"; sync "\${path%/*}"
    done; systemctl daemon-reload`
  await shell.run(script, { input: lines.join('') })
}

/** Creates the user and its directory. The directory of a node that was removed is moved to `asideAs` first. */
export async function prepareDirectory({ shell, info }: InspectedServer, asideAs: string | undefined): Promise<void> {
  // The removed node's containers would otherwise run on, and share their volumes with the new node's tasks.
  if (asideAs !== undefined) await stopPeerUnit({ shell, info })
  const script = `[ -z "$2" ] || mv -T "$1" "$2"
    getent group skein >/dev/null || groupadd --system skein
    id skein >/dev/null 2>&1 || useradd --system --gid skein --home-dir "$1" --shell /usr/sbin/nologin skein
    [ -e "$1" ] || install -d -m 700 -o skein -g skein "$1"`
  await shell.run(script, { args: [info.dir, asideAs ?? ''] })
}

/** Starts or restarts the peer, and returns once it is ready. @throws {SkeinError} ERR_SKEIN_SERVER with the peer's last lines */
export async function restartPeerUnit({ shell, info }: InspectedServer): Promise<void> {
  const script = `systemctl enable -q "$1"; since=$(date +%s)
    if systemctl restart "$1" 2>/dev/null; then rm -f ${serverPaths.dueRestart}
    else echo failed; journalctl --sync || true; journalctl -q -u "$1" --since "@$since" -n 12 -o cat || true; fi`
  const { name } = setupOf(info, '')
  const output = (await shell.run(script, { args: [name] })).trim().replace(/^failed/, ':')
  if (output !== '') throw serverError(shell.target, 'start', `the peer does not start (journalctl -u ${name})${output}`)
}

/** Stops the peer with its containers and its proxy, for good. */
export async function stopPeerUnit({ shell, info: { unit, dir, identity } }: InspectedServer): Promise<void> {
  if (unit === undefined) return
  // `down` comes first, so that a peer with --keep-tasks stops its containers in order.
  const down = identity === undefined ? ':' : commandText(['skein', 'down', '--dir', dir])
  await shell.run(`systemctl disable -q "$1"; ${down} || true; systemctl stop "$1"; ${down}`, { args: [unit.name] })
}

/** `skein down` keeps the containers of Compose mode, and finds none at all if the node's directory is lost. */
export async function removeContainers({ shell }: InspectedServer, node: string): Promise<void> {
  const script = 'docker ps -aq --filter "label=skein.node.id=$1" | xargs -r docker stop | xargs -r docker rm'
  await shell.run(script, { args: [node] })
}

/** Removes what skein has installed, except packages. `purge` also deletes the directory, the settings and the cluster's volumes. */
export async function uninstallSkein({ shell, info }: InspectedServer, { purge }: { readonly purge: boolean }): Promise<void> {
  const unit = serverPaths.unit(setupOf(info, '').name)
  const data = `if [ -n "$3" ] && command -v docker >/dev/null; then
      docker volume ls -q --filter "label=${clusterLabel}=$3" | xargs -r docker volume rm
    fi
    # The directory may be a mount point. Its identity goes last, so that a second run still knows the cluster.
    if [ -e "$2/identity.json" ]; then find "$2/" -xdev -mindepth 1 ! -path "$2/identity.json" -delete; rm "$2/identity.json"; fi
    rmdir "$2" 2>/dev/null || true
    rm -rf "$2".removed-* ${serverPaths.env}; userdel skein 2>/dev/null || true`
  const script = `${locked}; ${purge ? data : ':'}
    rm -f ${serverPaths.wireGuardModule} ${serverPaths.wireGuardSockets} ${serverPaths.needrestart}
    rmdir /etc/needrestart/conf.d /etc/needrestart 2>/dev/null || true
    rm -rf "$1" "$1.d" ${serverPaths.firstStart} ${serverPaths.dueRestart}; systemctl daemon-reload; systemctl reset-failed "\${1##*/}" 2>/dev/null || true
    if grep -qs 'Written by skein' ${serverPaths.command}; then rm ${serverPaths.command}; fi; rm -rf ${serverPaths.versions}`
  await shell.run(script, { args: [unit, info.dir, info.identity?.cluster ?? ''] })
}
