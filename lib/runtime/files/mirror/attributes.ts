/**
 * Finds the ACLs and extended attributes in a volume that is being copied. They are not copied, so the user is warned, and modes
 * are restricted where losing an ACL would widen access. Node has no call for them, so the host's GNU tar lists them.
 */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { displayPath } from './changes.js'

export interface ExtendedAttributes {
  /** By path, a mask for the file's mode, so that nobody gains a permission when the ACL is gone. */
  readonly masks: ReadonlyMap<string, number>
  readonly warning: string | undefined
}

/** With /dev/null as its archive, tar reads no content. */
const listing = ['-cvvvf', '/dev/null', '--absolute-names', '--acls', '--xattrs', '--hard-dereference', '--one-file-system']
const plainFlags = ['--numeric-owner', '--quoting-style=c']
const escapes: Readonly<Record<string, string>> = { a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' }
export const namedMax = 3

/** @param tops The root of each tree to search: its entry path in the transfer, and its location on the disk. */
export async function findAttributes(tops: Iterable<readonly [path: string, real: string]>): Promise<ExtendedAttributes> {
  const masks = new Map<string, number>()
  for (const [top, real] of tops) {
    let path: string | undefined
    for await (const line of linesOf(real)) {
      if (!line.startsWith(' ')) path = top + nameIn(line).slice(Buffer.byteLength(real)).replace(/\/$/, '')
      else if (path !== undefined && line.startsWith('  a: ')) masks.set(path, maskOf(line.slice(5)))
      // SELinux labels are ignored, because the engine or the host gives each file its own.
      else if (path !== undefined && !masks.has(path) && !line.endsWith(' security.selinux')) masks.set(path, 0o7777)
    }
    if (path === undefined)
      return { masks, warning: 'ACLs and extended attributes are not kept, and cannot be looked for without GNU tar on the node' }
  }
  return { masks, warning: attributesWarning([...masks.keys()]) }
}

export function attributesWarning(paths: readonly string[], count = paths.length): string | undefined {
  if (paths.length === 0) return undefined
  return `the ACLs or extended attributes of ${listPaths(paths, count)} are not kept; set them again where the data is used`
}

/** Names the first few of `count` paths for a warning, and counts the others. */
export function listPaths(paths: readonly string[], count: number): string {
  const named = paths.slice(0, namedMax).map(displayPath).join(', ')
  return count > namedMax ? `${named} and ${count - namedMax} more` : named
}

/**
 * The mode mask that replaces an ACL. With an ACL, a mode's group bits are only the upper limit of all entries. Without it, each
 * named user counts as "group" or "other", and each named group as "other". So each class keeps only the permissions common to
 * everyone who may fall into it.
 * @see acl(5)
 */
export function maskOf(acl: string): number {
  const commonOf = (kind: RegExp): number =>
    acl
      .split(',')
      .filter((entry) => kind.test(entry))
      .reduce((common, entry) => common & bitsOf(entry), 0o7)
  const hasNamed = /(?:^|,)(?:user|group):[^:]/.test(acl)
  const others = hasNamed ? commonOf(/^(?:user:[^:]|group:[^:]|mask:)/) : 0o7
  return 0o7700 | (commonOf(/^(?:user:[^:]|group::)/) << 3) | others
}

function bitsOf(entry: string): number {
  const rights = entry.split(':')[2] ?? ''
  return (rights[0] === 'r' ? 4 : 0) | (rights[1] === 'w' ? 2 : 0) | (rights[2] === 'x' ? 1 : 0)
}

/** No lines on a host without GNU tar. Files that vanish meanwhile make tar fail, so its exit code means nothing. */
function linesOf(real: string): AsyncIterable<string> {
  const env = { PATH: process.env.PATH, LC_ALL: 'C' }
  const tar = spawn('tar', [...listing, ...plainFlags, '--no-unquote', real], { env, stdio: ['ignore', 'pipe', 'ignore'] })
  tar.on('error', () => {}) // its output ends too
  return createInterface({ input: tar.stdout })
}

/** The first quoted text, with one character for each byte. */
function nameIn(line: string): string {
  const [, quoted = ''] = /"((?:[^"\\]|\\.)*)"/.exec(line) ?? []
  return quoted.replace(/\\([0-7]{3}|.)/g, (_, code: string) =>
    code.length === 3 ? String.fromCharCode(Number.parseInt(code, 8)) : (escapes[code] ?? code),
  )
}
