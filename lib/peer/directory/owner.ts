/**
 * Handles root working in another user's data directory. Files that root writes there would lock that user's peer out, so root
 * may not start a peer there, and files from offline commands are given to the owner.
 */
import type { Stats } from 'node:fs'
import { lchown, lstat, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'

/** File times lag behind the wall clock, by up to 2 s on the coarsest file systems. */
const fileTimeSlackMs = 2_000
/** Only a running peer writes `tasks`, where containers may keep files of root. */
const skippedNames = ['tasks', 'lost+found']
/** The ids of human users: `UID_MIN` to `UID_MAX` of login.defs(5). Service accounts are outside this range. */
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

/**
 * Runs `work` on a stopped peer's directory. If root runs it, the files that it wrote are then given to the directory's owner,
 * even after a failure.
 */
export async function preservingOwner<T>(dir: string, work: () => Promise<T>): Promise<T> {
  const [owner, sinceMs] = [await otherOwnerOf(dir), Date.now() - fileTimeSlackMs]
  try {
    return await work()
  } finally {
    if (owner !== undefined)
      for (const name of await namesIn(dir))
        if (!skippedNames.includes(name)) await chownNewFiles(join(dir, name), owner, sinceMs)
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

/**
 * Recursively gives root's recently changed files to the owner. It follows no symlinks, and skips older and hard-linked files,
 * because the owner could have linked one of root's files into the directory.
 */
async function chownNewFiles(path: string, owner: Stats, sinceMs: number): Promise<void> {
  const found = await lstat(path).catch(() => undefined) // a running peer has removed it
  if (found === undefined) return
  if (found.isDirectory()) for (const name of await namesIn(path)) await chownNewFiles(join(path, name), owner, sinceMs)
  if (found.uid === 0 && found.ctimeMs >= sinceMs && (found.isDirectory() || found.nlink === 1))
    await lchown(path, owner.uid, owner.gid)
}

function namesIn(dir: string): Promise<string[]> {
  return readdir(dir).catch(() => []) // the work has failed, and removed what it had made
}
