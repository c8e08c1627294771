/** A directory has an owner. Files that root writes there would lock that user's peer out. */
import type { Stats } from 'node:fs'
import { lchown, lstat, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'

/** File times lag behind the wall clock, by up to 2 s on the coarsest file systems. */
const coarseMs = 2_000
/** Only a running peer writes `tasks`, where containers may keep files of root. */
const untouched = ['tasks', 'lost+found']
/** `UID_MIN` and `UID_MAX` of login.defs(5). The accounts of services lie outside. */
const personIds = { first: 1_000, last: 60_000 }

/** Why root must not run a peer on this directory, with a hint. Undefined for other users, and for root's own directory. */
export async function rootRejectionReason(dir: string): Promise<string | undefined> {
  const owner = await otherOwnerOf(dir)
  if (owner === undefined) return undefined
  const { uid } = owner
  // A person's new directory, such as a bind mount, has no peer that root could lock out. A service's directory will get one.
  if (owner.isDirectory() && uid >= personIds.first && uid <= personIds.last) return undefined
  return `dir ${dir} belongs to the user with id ${uid}, who could not use the files that root writes. Start the peer by its unit (systemctl start), or as that user (sudo -u '#${uid}'); or give it to root with chown -R root ${dir}`
}

/** Runs work on a stopped peer's directory. If root runs it, what it has written goes to the owner, also after a failure. */
export async function forOwner<T>(dir: string, work: () => Promise<T>): Promise<T> {
  const [owner, sinceMs] = [await otherOwnerOf(dir), Date.now() - coarseMs]
  try {
    return await work()
  } finally {
    if (owner !== undefined)
      for (const name of await namesIn(dir)) if (!untouched.includes(name)) await handOver(join(dir, name), owner, sinceMs)
  }
}

/** The owner of the identity, or of a directory that has none yet. Undefined unless this process is root and the owner is not. */
async function otherOwnerOf(dir: string): Promise<Stats | undefined> {
  if (process.geteuid?.() !== 0) return undefined
  const found = await stat(join(dir, 'identity.json'))
    .catch(() => stat(dir))
    .catch(() => undefined) // root will create it
  return found?.uid === 0 ? undefined : found
}

/** Follows no link, and gives away no older file: the owner could have linked one of root's into the directory. */
async function handOver(path: string, owner: Stats, sinceMs: number): Promise<void> {
  const found = await lstat(path).catch(() => undefined) // a running peer has removed it
  if (found === undefined) return
  if (found.isDirectory()) for (const name of await namesIn(path)) await handOver(join(path, name), owner, sinceMs)
  if (found.uid === 0 && found.ctimeMs >= sinceMs && (found.isDirectory() || found.nlink === 1))
    await lchown(path, owner.uid, owner.gid)
}

function namesIn(dir: string): Promise<string[]> {
  return readdir(dir).catch(() => []) // the work has failed, and removed what it had made
}
