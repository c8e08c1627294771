/**
 * Keeps a process from opening a database that it holds already. LevelDB would refuse that too, but only after it has opened and
 * closed the lock file. Closing any descriptor of a file releases the process's locks on it (fcntl(2)), so another process could
 * then write to the same directory.
 */
import { fstatSync, readdirSync, readFileSync, statSync, writeSync } from 'node:fs'
import { resolve } from 'node:path'

/** The last attempt on each lock file. It is global, because a bundler may load two copies of this module. */
const attemptsKey = Symbol.for('skein.lockAttempts')
const shared = globalThis as { [attemptsKey]?: Map<string, Promise<unknown>> }

/** Calls `lock` after this thread's earlier attempts. Resolves to undefined instead if any thread of this process has the lock. */
export async function unlessLockedHere<T>(file: string, lock: () => Promise<T>): Promise<T | undefined> {
  shared[attemptsKey] ??= new Map()
  const [attempts, key] = [shared[attemptsKey], resolve(file)]
  const attempt = Promise.allSettled([attempts.get(key)]).then(() => (isLockedHere(file) ? undefined : lock()))
  attempts.set(key, attempt)
  try {
    return await attempt
  } finally {
    if (attempts.get(key) === attempt) attempts.delete(key)
  }
}

/** Threads share their descriptors, so no record is needed that a terminated thread could leave behind. */
function isLockedHere(file: string): boolean {
  const wanted = unlessFailing(() => statSync(file, { bigint: true }))
  // Windows has no such directory, and its locks belong to one handle.
  const descriptors = wanted && unlessFailing(() => readdirSync('/dev/fd'))
  return (descriptors ?? []).map(Number).some((fd) => {
    const found = unlessFailing(() => fstatSync(fd, { bigint: true }))
    if (found?.ino !== wanted?.ino || found?.dev !== wanted?.dev) return false
    const info = unlessFailing(() => readFileSync(`/proc/self/fdinfo/${fd}`, 'latin1'))
    // On Linux, a child process inherits its parent's descriptor, but not the lock.
    if (info !== undefined) return /^lock:/m.test(info)
    // On macOS, a file watcher also keeps the file open, but cannot write.
    return unlessFailing(() => writeSync(fd, '')) === 0
  })
}

function unlessFailing<T>(call: () => T): T | undefined {
  try {
    return call()
  } catch {
    return undefined // the file is missing, or the descriptor has been closed
  }
}
