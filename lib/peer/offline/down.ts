/**
 * Implements `skein down`. Stops everything that runs for one data directory: the peer's process, and the containers and proxy
 * that can outlive it. The engine is the Docker daemon.
 */
import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { persistentProxiesOf } from '../../runtime/ingress/index.js'
import { removeRoutesOf } from '../../runtime/routed/index.js'
import { readIdentity, type StateDir, stateDirAt } from '../directory/state-dir.js'
import { withDownMarker } from '../stopping/down-marker.js'

export interface DownOptions {
  readonly dir: string
  /** The engine's socket. Default: the socket that `recordEngine` has recorded, or else `usualSocket`. */
  readonly socket: string | undefined
  readonly usualSocket: string | undefined
  readonly signal: AbortSignal
}

export interface DownResult {
  readonly hasStoppedPeer: boolean
  readonly containers: readonly string[]
  readonly proxies: number
}

const engineFile = (dir: string): string => join(stateDirAt(dir).tasks, 'engine')

/**
 * Saves the engine's socket in the directory for `bringDown`. Ignores errors, because the socket can also be given to `bringDown`
 * directly.
 */
export async function recordEngine(dir: string, socket: string): Promise<void> {
  const absolute = socket.includes('://') ? socket : resolve(socket)
  await mkdir(stateDirAt(dir).tasks, { mode: 0o700 }).catch(() => undefined) // it exists
  await writeFile(engineFile(dir), absolute).catch(() => undefined)
}

/** The directory stays, so the node can start again. @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_UNREACHABLE */
export async function bringDown({ dir, socket, usualSocket, signal }: DownOptions): Promise<DownResult> {
  const identity = await readIdentity(stateDirAt(dir))
  if (identity === undefined)
    throw new SkeinError('ERR_SKEIN_DIR_UNUSABLE', `dir ${dir}: no peer has run there; name its directory with --dir`, { dir })
  const engine = socket ?? (await readFile(engineFile(dir), 'utf8').catch(() => usualSocket))
  const pid = await runningPeerOf(stateDirAt(dir))
  const byPeer = pid === undefined ? undefined : await stopPeer(dir, pid, identity.node, engine, signal)
  // Containers may still call each other while they stop, so the proxy is stopped last. It is stopped even if the engine is
  // unreachable.
  const proxies = await persistentProxiesOf(dir)
  try {
    const { removeLeftoverContainers } = await import('../../runtime/drivers/docker/host/leftover-containers.js')
    const removed = engine === undefined ? [] : await removeLeftoverContainers(identity.node, engine, dir)
    await removeRoutesOf(identity.node, stateDirAt(dir).tasks)
    return {
      hasStoppedPeer: byPeer !== undefined,
      containers: [...new Set([...(byPeer?.containers ?? []), ...removed])],
      proxies: Math.max(byPeer?.proxies ?? 0, proxies.count),
    }
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_UNREACHABLE')) throw error
    const peer = byPeer === undefined ? 'no peer was running' : 'the peer has stopped'
    const message = `${peer}, but containers may remain: ${error.message}. Then run skein down again`
    throw new SkeinError(error.code, message, error.detail, { cause: error })
  } finally {
    await proxies.end()
  }
}

async function runningPeerOf(dir: StateDir): Promise<number | undefined> {
  if (process.platform === 'linux') return lockHolderPid(dir)
  if ((await stat(join(dir.path, 'control.json')).catch(() => undefined)) === undefined) return undefined
  const message = `dir ${dir.path}: its peer seems to run; stop the peer first, or remove control.json if it has crashed`
  throw new SkeinError('ERR_SKEIN_DIR_IN_USE', message, { dir: dir.path })
}

/**
 * Signals the peer and waits for it to release the directory. The peer stops its containers itself, so that they are drained and
 * the cluster does not wait for their return. Resolves with the containers and the number of proxies that it had.
 */
async function stopPeer(
  path: string,
  pid: number,
  node: string,
  engine: string | undefined,
  signal: AbortSignal,
): Promise<Omit<DownResult, 'hasStoppedPeer'>> {
  const dir = stateDirAt(path)
  const { listLeftoverContainers } = await import('../../runtime/drivers/docker/host/leftover-containers.js')
  // Ignore an unreachable engine here. `bringDown` reports it when it removes the leftover containers.
  const containers = engine === undefined ? [] : await listLeftoverContainers(node, engine, path).catch(() => [])
  const proxies = await persistentProxiesOf(path)
  // Only the count is needed here, so disconnect and leave the proxies running.
  proxies.leave()
  // The marker tells the peer that this signal comes from `skein down`, so that it leaves no containers running.
  await withDownMarker(dir, pid, async () => {
    if ((await lockHolderPid(dir)) === pid) process.kill(pid, 'SIGTERM')
    while ((await lockHolderPid(dir)) === pid) await sleep(100, undefined, { signal })
  })
  return { containers, proxies: proxies.count }
}

/**
 * Finds the pid that has locked the directory, from /proc/locks. Trying to take the lock instead would write files, which might
 * then belong to the wrong user.
 */
async function lockHolderPid({ db }: StateDir): Promise<number | undefined> {
  const lock = await stat(join(db, 'LOCK')).catch(() => undefined)
  if (lock === undefined) return undefined
  const [major, minor] = [(lock.dev >> 8) & 0xfff, (lock.dev & 0xff) | ((lock.dev >>> 12) & 0xfff00)]
  const own = `${[major, minor].map((each) => each.toString(16).padStart(2, '0')).join(':')}:${lock.ino}`
  for (const [, pid, file] of (await readFile('/proc/locks', 'latin1')).matchAll(/^\d+: POSIX +\w+ +WRITE +([1-9]\d*) (\S+)/gm)) {
    if (file === own) return Number(pid)
    // btrfs and overlayfs report another device there. Open files are hidden if the process has more rights than this one.
    for (const fd of await readdir(`/proc/${pid}/fd`).catch(() => [])) {
      const open = await stat(`/proc/${pid}/fd/${fd}`).catch(() => undefined)
      if (open?.ino === lock.ino && open.dev === lock.dev) return Number(pid)
    }
  }
  return undefined
}
