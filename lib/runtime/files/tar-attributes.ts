/**
 * Converts between extended attributes and the pax records of a tar archive, as GNU tar writes them with `--xattrs`. An ACL in text
 * form may name users, whom only its own host knows. It is dropped, and the file's mode is masked such that nobody gains access.
 */
import { type Attributes, isCopiedAttribute } from './mirror/changes.js'

const prefix = 'SCHILY.xattr.'
/** The tags of Linux's binary form, without the owner and the others. Which user or group is named does not matter to a mask. */
const tags: Readonly<Record<number, string>> = { 2: 'user:0', 4: 'group:', 8: 'group:0', 16: 'mask:' }

export function recordsOf(attributes: Attributes = {}): Record<string, string> {
  const keyOf = (name: string): string => prefix + name.replaceAll('%', '%25').replaceAll('=', '%3D')
  return Object.fromEntries(Object.entries(attributes).map(([name, value]) => [keyOf(name), value]))
}

/** The name of the attribute in a pax record, if it is one that is copied. */
export function attributeOfRecord(key: string): string | undefined {
  const name = key.slice(prefix.length).replace(/%25|%3D/g, decodeURIComponent)
  return key.startsWith(prefix) && isCopiedAttribute(name) ? name : undefined
}

/**
 * For a pax record with an ACL or an attribute that is not copied: the mode mask with which nobody gains a permission without it.
 */
export function maskOfRecord(key: string, value: string): number | undefined {
  if (key === 'SCHILY.acl.access') return maskOf(value.replaceAll('\n', ','))
  return /^SCHILY\.(?:acl|xattr)\./.test(key) && !key.endsWith('.security.selinux') ? 0o7777 : undefined
}

/** The mode mask for a file that is written without these attributes. */
export function maskWithout(attributes: Attributes = {}): number {
  const acl = attributes['system.posix_acl_access']
  return acl === undefined ? 0o7777 : maskOf(textOf(acl))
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

/** Converts a binary ACL to text. After a 4-byte version, each entry has a tag and permissions of 2 bytes each, and a 4-byte id. */
function textOf(binary: string): string {
  const entries = binary.slice(4).match(/.{8}/gs) ?? []
  const rightsOf = (bits: number): string => [...'rwx'].map((right, at) => (bits & (4 >> at) ? right : '-')).join('')
  return entries.map((entry) => `${tags[entry.charCodeAt(0)] ?? ''}:${rightsOf(entry.charCodeAt(2))}`).join()
}
