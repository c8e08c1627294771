/**
 * Keeps a process from opening a database that it holds already. LevelDB would refuse that too, but only after it has opened and
 * closed the lock file. Closing any descriptor of a file releases the process's locks on it (fcntl(2)), so another process could
 * then write to the same directory.
 *
 * Threads share their descriptors, so these tell what the process is doing, and a terminated thread leaves no record behind.
 */
import { closeSync, fstatSync, openSync, readdirSync, readFileSync, statSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { pause } from '../pause.js'
import { systemClock, systemRandom } from '../system.js'

/** Bounds the wait for another attempt, because the app may keep the directory open for a reason of its own. */
const triesMax = 200
const pauseMsMax = 20

/**
 * Calls `lock` once no other attempt is under way, or resolves to undefined if any thread of this process has the lock. An attempt
 * keeps the directory open, and looks for others only then. So of two simultaneous attempts, at least one sees the other.
 */
export async function unlessLockedHere<T>(dir: string, lock: () => Promise<T>): Promise<T | undefined> {
  for (let tries = 1; ; tries++) {
    const own = unlessFailing(() => openSync(dir, 'r'))
    try {
      const isAlone = descriptorsOf(dir).every((fd) => fd === own)
      if (descriptorsOf(join(dir, 'LOCK')).some(holdsLock)) return undefined
      if (isAlone || tries === triesMax) return await lock()
    } finally {
      if (own !== undefined) closeSync(own)
    }
    await pause(systemClock, systemRandom() * pauseMsMax)
  }
}

function descriptorsOf(path: string): readonly number[] {
  const wanted = unlessFailing(() => statSync(path, { bigint: true }))
  // Windows has no such directory, and its locks belong to one handle.
  const descriptors = wanted && unlessFailing(() => readdirSync('/dev/fd'))
  return (descriptors ?? []).map(Number).filter((fd) => {
    const found = unlessFailing(() => fstatSync(fd, { bigint: true }))
    return found?.ino === wanted?.ino && found?.dev === wanted?.dev
  })
}

function holdsLock(fd: number): boolean {
  const info = unlessFailing(() => readFileSync(`/proc/self/fdinfo/${fd}`, 'latin1'))
  // On Linux, a child process inherits its parent's descriptor, but not the lock.
  if (info !== undefined) return /^lock:/m.test(info)
  // On macOS, a file watcher also keeps the file open, but cannot write.
  return unlessFailing(() => writeSync(fd, '')) === 0
}

function unlessFailing<T>(call: () => T): T | undefined {
  try {
    return call()
  } catch {
    return undefined // the file is missing, or the descriptor has been closed
  }
}
