/**
 * Detects ACLs and extended attributes in the pax headers of a tar archive. A volume import drops them, so it masks each file's
 * mode such that nobody gains access.
 */
import { maskOf } from './mirror/attributes.js'

/** The tags of Linux's binary form, without the owner and the others. Which user or group is named does not matter to a mask. */
const tags: Readonly<Record<number, string>> = { 2: 'user:0', 4: 'group:', 8: 'group:0', 16: 'mask:' }

/**
 * The mode mask with which nobody gains a permission when this pax record is dropped. Undefined if the record holds no attribute.
 */
export function maskOfRecord(key: string, value: string): number | undefined {
  if (key === 'SCHILY.acl.access') return maskOf(value.replaceAll('\n', ','))
  if (key === 'SCHILY.xattr.system.posix_acl_access') return maskOf(textOf(value))
  return /^SCHILY\.(?:acl|xattr)\./.test(key) && !key.endsWith('.security.selinux') ? 0o7777 : undefined
}

/** Converts a binary ACL to text. After a 4-byte version, each entry has a tag and permissions of 2 bytes each, and a 4-byte id. */
function textOf(binary: string): string {
  const entries = binary.slice(4).match(/.{8}/gs) ?? []
  const rightsOf = (bits: number): string => [...'rwx'].map((right, at) => (bits & (4 >> at) ? right : '-')).join('')
  return entries.map((entry) => `${tags[entry.charCodeAt(0)] ?? ''}:${rightsOf(entry.charCodeAt(2))}`).join()
}
