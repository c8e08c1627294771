/** The ACLs and extended attributes in the headers of an archive, which an import cannot keep. */
import { maskOf } from './mirror/attributes.js'

/** The tags of Linux's binary form, without the owner and the others. Which user or group is named does not matter to a mask. */
const tags: Readonly<Record<number, string>> = { 2: 'user:0', 4: 'group:', 8: 'group:0', 16: 'mask:' }

/** The mask for a mode with which nobody gains a right when this pax record is dropped. Undefined if it holds no attribute. */
export function maskOfRecord(key: string, value: string): number | undefined {
  if (key === 'SCHILY.acl.access') return maskOf(value.replaceAll('\n', ','))
  if (key === 'SCHILY.xattr.system.posix_acl_access') return maskOf(textOf(value))
  return /^SCHILY\.(?:acl|xattr)\./.test(key) && !key.endsWith('.security.selinux') ? 0o7777 : undefined
}

/** After a version of 4 bytes, each entry has a tag and rights of 2 bytes each, and an id of 4. */
function textOf(binary: string): string {
  const entries = binary.slice(4).match(/.{8}/gs) ?? []
  const rightsOf = (bits: number): string => [...'rwx'].map((right, at) => (bits & (4 >> at) ? right : '-')).join('')
  return entries.map((entry) => `${tags[entry.charCodeAt(0)] ?? ''}:${rightsOf(entry.charCodeAt(2))}`).join()
}
