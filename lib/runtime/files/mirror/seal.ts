/**
 * Writes and verifies seals: the checksums of a finished volume snapshot, one for each copied volume or path (a root). A seal is
 * a file next to its root, so it outlasts the cluster's records.
 */
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { PermanentMirrorError } from './changes.js'
import { digestOf } from './remote-index.js'
import { walkTrees } from './walk.js'

/** A seal only detects accidental damage. Anyone who can change a snapshot can also change its seal, so the key is no secret. */
const key = Buffer.alloc(16)

export function writeSeals(roots: readonly string[]): void {
  for (const root of roots) writeFileSync(`${root}.seal`, checksumOf(root), { flush: true })
}

/** A root without a seal passes, because releases before 0.6.0 wrote none. @throws {PermanentMirrorError} */
export function checkSeals(roots: readonly string[]): void {
  for (const root of roots.filter((each) => existsSync(`${each}.seal`)))
    if (readFileSync(`${root}.seal`, 'latin1') !== checksumOf(root))
      throw new PermanentMirrorError('it is damaged, and does not match its checksum')
}

/** Covers names and contents. Times and owners may change when an engine's directory is moved. */
function checksumOf(root: string): string {
  const hash = createHash('sha256')
  for (const { entry, blocks } of walkTrees([root])) {
    hash.update(JSON.stringify([entry.path, entry.type, entry.sizeBytes, entry.link]))
    for (const [, bytes] of blocks()) hash.update(digestOf(key, bytes) ?? '-')
  }
  return hash.digest('hex')
}
