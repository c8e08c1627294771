/**
 * Looks for extended attributes on a node whose Node.js cannot read them, so that a transfer refuses data that has any, and copies
 * all other data. The host's GNU tar lists them.
 */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { isCopiedAttribute, PermanentMirrorError } from './changes.js'

/** With /dev/null as its archive, tar reads no content. */
const listing = ['-cPvvvf', '/dev/null', '--acls', '--xattrs', '--one-file-system', '--numeric-owner', '--quoting-style=c']

/**
 * Resolves with false if it cannot look, as on a host without GNU tar.
 * @throws {PermanentMirrorError} if a file has an ACL, or an attribute that belongs to the data
 */
export async function rejectAttributes(roots: readonly string[]): Promise<boolean> {
  for (const root of roots) {
    const env = { PATH: process.env.PATH, LC_ALL: 'C' }
    // Files that vanish meanwhile make tar fail, so its exit code means nothing.
    using tar = spawn('tar', [...listing, '--no-unquote', root], { env, stdio: ['ignore', 'pipe', 'ignore'] })
    tar.on('error', () => {}) // its output ends too
    let file: string | undefined
    for await (const line of createInterface({ input: tar.stdout })) {
      if (!line.startsWith(' ')) file = /"(?:[^"\\]|\\.)*"/.exec(line)?.[0].replace(root, '.')
      else if (/^ {2}[ad]: /.test(line) || isCopiedAttribute(line.replace(/^ {2}x: \d+ /, '')))
        throw new PermanentMirrorError(
          `${file} has an ACL or extended attributes, which need node:ffi; install the official Node.js 26.1 or later there`,
        )
    }
    if (file === undefined) return false
  }
  return true
}
