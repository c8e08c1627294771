/**
 * The steps of `skein server upgrade` on one server, run over SSH. A switch points the symbolic link `current` at another
 * version's folder, and restarts the peer. The link `previous` exists until the switch is confirmed or undone, so an interrupted
 * upgrade can resume.
 */
import { messageOf } from '../../base/errors.js'
import type { InspectedServer } from './inspect.js'
import { restartPeerUnit, setupOf, switchTo, writeFiles } from './install.js'
import { serverPaths, unitFiles } from './unit.js'

/** What runs on a server now. */
export interface RunningInstall {
  /** Undefined unless the unit is active. */
  readonly pid: number | undefined
  /** The peer's version folder. Undefined for a peer that still runs from npm's installation. */
  readonly folder: string | undefined
  /** The folder before an unconfirmed switch. */
  readonly previous: string | undefined
  /** The `format` in the peer's identity.json, which rises with the cluster's feature level. */
  readonly format: number
  readonly killMode: string
}

const previousLink = `${serverPaths.versions}/previous`

/** Reads what runs on the server. First waits for any systemd job, such as a restart from an interrupted upgrade. */
export async function runningOn({ shell, info }: InspectedServer): Promise<RunningInstall> {
  const script = `set +e; show() { systemctl show -p "$2" --value "$1"; }
    for try in $(seq 400); do [ -n "$(show "$1" Job)" ] || break; sleep 1; done
    pid=$(show "$1" MainPID); systemctl -q is-active "$1" || pid=0; echo $pid
    echo "$(readlink /proc/$pid/exe | sed -n 's|^${serverPaths.versions}/\\([^/]*\\)/bin/node$|\\1|p')"
    echo "$(readlink ${previousLink})"; echo "$(sed -n 's/.*"format": *"*\\([0-9]*\\).*/\\1/p' "$2/identity.json")"; show "$1" KillMode`
  const response = await shell.run(script, { args: [setupOf(info, '').name, info.dir] })
  const [pid, folder, previous, format, killMode = ''] = response.split('\n')
  return {
    pid: Number(pid) || undefined,
    folder: folder || undefined,
    previous: previous || undefined,
    format: Number(format),
    killMode,
  }
}

export async function beginSwitch(server: InspectedServer, from: string, to: string): Promise<void> {
  await server.shell.run(`[ -L ${previousLink} ] || ln -s "$1" ${previousLink}; sync -f ${serverPaths.versions}`, {
    args: [from],
  })
  // If only the unit changes, nothing else tells a later run that the restart is still due.
  if (from === to) await writeFiles(server.shell, { [serverPaths.dueRestart]: '' })
  await switchTo(server, to)
  await restartPeerUnit(server)
}

export async function endSwitch({ shell }: InspectedServer): Promise<void> {
  await shell.run(`rm -f ${previousLink}; sync -f ${serverPaths.versions}`)
}

/** Starts the earlier version again, and returns a sentence on the outcome. Never rejects. */
export async function switchBack(server: InspectedServer, awaitReturn: () => Promise<unknown>): Promise<string> {
  const { target, dir } = server.info
  try {
    const { previous, format } = await runningOn(server)
    if (previous === undefined) return `${target} was not switched`
    // Release 0.N understands level N. A manager's directory is never rolled back, because the manager would forget its votes.
    if (format > Number(/^0\.(\d+)\./.exec(previous)?.[1] ?? format))
      return `${target} is not switched back, because the feature level has been raised and ${previous} cannot open ${dir} any more`
    // The unit comes first, because the earlier release may not start under a newer one.
    await writeFiles(server.shell, filesBefore(server, previous))
    await switchTo(server, previous, {})
    await restartPeerUnit(server)
    await endSwitch(server)
    await awaitReturn()
    return `${target} was switched back, and runs ${previous} again`
  } catch (error) {
    const hint = `If the new release has damaged ${dir}, use skein server rm and skein server add; without a quorum, restore the backup`
    return `switching back has failed too: ${messageOf(error)}\nRun skein server upgrade again once ${target} responds. ${hint}`
  }
}

/**
 * The unit files to restore. The new unit may be what failed, so the files found at the start of this upgrade are preferred to
 * regenerated ones.
 */
function filesBefore({ info }: InspectedServer, previous: string): Record<string, string> {
  const found = info.current === previous ? info.files : {}
  return Object.fromEntries(Object.entries(unitFiles(setupOf(info, previous))).map(([path, text]) => [path, found[path] || text]))
}

/** The version of the Node in an uploaded folder. */
export async function nodeVersionIn({ shell }: InspectedServer, folder: string): Promise<string> {
  return (await shell.run('"$1/bin/node" -p process.versions.node', { args: [`${serverPaths.versions}/${folder}`] })).trim()
}

/**
 * Deletes all versions but the current one, except those that a process runs, names or has mounted. Returns the versions kept for
 * that reason.
 */
export async function removeOldVersions({ shell }: InspectedServer): Promise<string[]> {
  const script = `exec 9>/run/skein.lock; flock 9; cd ${serverPaths.versions}; rm -rf .old; [ ! -L previous ] || exit 0
    used=$(set +e; { readlink /proc/[0-9]*/exe /proc/[0-9]*/cwd; cat /proc/[0-9]*/cmdline /proc/[0-9]*/mountinfo; } 2>/dev/null |
      grep -ao '${serverPaths.versions}/[0-9][0-9A-Za-z.+-]*' | sort -u)
    for folder in [0-9]*; do
      if [ "$folder" = "$(readlink current)" ]; then :
      elif echo "$used" | grep -qxF "${serverPaths.versions}/$folder"; then echo "$folder"
      else mv -T "$folder" .old; sync -f .; rm -rf .old; fi
    done`
  return (await shell.run(script)).split('\n').filter(Boolean)
}
