/** A directory for secrets in a place that all users share, such as /dev/shm. */
import {
  chmodSync,
  chownSync,
  closeSync,
  existsSync,
  type FSWatcher,
  lstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  statSync,
  watch,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { codeOf, messageOf } from '../../../base/errors.js'

/**
 * Creates a private directory and returns whether it is new. Rejects an existing directory that is not ours: another user may
 * have seen the name and recreated the directory after a removal.
 */
export function makePrivate(dir: string): boolean {
  try {
    mkdirSync(dir, { mode: 0o700 })
    return true
  } catch (error) {
    if (!isOurs(dir)) {
      const advice = isReadOnly(error) ? '; give the container a tmpfs there (docker run --tmpfs /tmp)' : ''
      const message = `${dir}: no private directory could be made there for secrets and configs: ${messageOf(error)}${advice}`
      throw new Error(message, { cause: error })
    }
    return false
  }
}

function isReadOnly(error: unknown): boolean {
  return codeOf(error) === 'EROFS'
}

export function isOurs(dir: string): boolean {
  const found = lstatSync(dir, { throwIfNoEntry: false })
  return found?.isDirectory() === true && found.uid === process.getuid?.() && (found.mode & 0o077) === 0
}

/**
 * Puts files back when their private directory is deleted. systemd does that in /dev/shm at a user's last logout: logind.conf(5),
 * RemoveIPC. Open descriptors preserve the contents, so no secret stays on the heap. Returns a function that ends the watch.
 * @param makeRoot Creates `root` if it is missing, and throws if another user has taken its name.
 */
export function restoreAfterLogout(root: string, files: readonly string[], makeRoot: () => void): () => void {
  const descriptors = new Map<string, number>()
  let watcher: FSWatcher | undefined
  const restore = (): void => {
    try {
      makeRoot()
      for (const [file, descriptor] of descriptors) if (!existsSync(file)) copyBack(descriptor, join(root, '.restoring'), file)
    } catch {
      // The name is taken or the tmpfs is full. The task then reports its missing file.
    }
  }
  try {
    if (process.platform === 'linux' && files.length > 0) {
      watcher = watch(dirname(root), { persistent: false }, (_event, name) => name === basename(root) && restore())
      watcher.on('error', () => {})
      for (const file of files) descriptors.set(file, openSync(file, 'r'))
    }
  } catch {
    // A host that has run out of watches still runs the task.
  }
  return () => {
    watcher?.close()
    for (const descriptor of descriptors.values()) closeSync(descriptor)
    descriptors.clear()
  }
}

/** Restores a deleted file from its open descriptor. It is renamed into place, because its task may read it at any time. */
function copyBack(descriptor: number, temporary: string, file: string): void {
  const deleted = `/proc/self/fd/${descriptor}`
  const { mode, uid, gid } = statSync(deleted)
  const data = readFileSync(deleted)
  writeFileSync(temporary, data, { mode: 0o600 })
  data.fill(0)
  chmodSync(temporary, mode)
  chownSync(temporary, uid, gid)
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 })
  renameSync(temporary, file)
}
