/**
 * Reads and writes the extended attributes of a volume's files. Linux keeps POSIX ACLs and file capabilities in them too. Node has
 * no calls for them, so those of the C library are used.
 * @see xattr(7)
 */
import { constants } from 'node:os'
import {
  type Attributes,
  attributesBytesMax,
  displayPath,
  isCopiedAttribute,
  PermanentMirrorError,
  sizeOfAttributes,
} from './changes.js'

const { ENOENT, ENOTDIR, ENOTSUP, ENODATA } = constants.errno
/** Linux limits both a value and the list of names to this size. */
const buffer = Buffer.allocUnsafeSlow(64 * 1024)
let loaded: { readonly libc: ReturnType<typeof openLibc> } | undefined

function openLibc() {
  const ffi = process.platform === 'linux' ? process.getBuiltinModule('node:ffi') : undefined
  if (ffi === undefined) return undefined
  const { functions } = ffi.dlopen(null, {
    llistxattr: { arguments: ['pointer', 'pointer', 'u64'], return: 'i64' },
    flistxattr: { arguments: ['i32', 'pointer', 'u64'], return: 'i64' },
    lgetxattr: { arguments: ['pointer', 'pointer', 'pointer', 'u64'], return: 'i64' },
    fgetxattr: { arguments: ['i32', 'pointer', 'pointer', 'u64'], return: 'i64' },
    lsetxattr: { arguments: ['pointer', 'pointer', 'pointer', 'u64', 'i32'], return: 'i32' },
    lremovexattr: { arguments: ['pointer', 'pointer'], return: 'i32' },
    __errno_location: { arguments: [], return: 'pointer' },
  })
  const errnoAt = functions.__errno_location()
  return { ...functions, errno: () => ffi.getInt32(errnoAt) }
}

/** Undefined on other systems, on 32-bit processors, and in a build of Node without `node:ffi`. */
function libc() {
  loaded ??= { libc: ['arm', 'ia32'].includes(process.arch) ? undefined : openLibc() }
  return loaded.libc
}

export function handlesAttributes(): boolean {
  return libc() !== undefined
}

/** @param text One character for each byte. */
function cString(text: string): Buffer {
  return Buffer.from(`${text}\0`, 'latin1')
}

/**
 * The attributes that are copied, if the file has any. Follows no link.
 * @param file A path with one character for each byte, or a descriptor.
 * @param path The entry's path, for messages.
 * @param onOther Called with the name of an ACL in a format that only the file's own file system understands.
 * @throws {PermanentMirrorError}
 */
export function readAttributes(file: string | number, path: string, onOther?: (name: string) => void): Attributes | undefined {
  const c = libc()
  if (c === undefined) return undefined
  const [at, size] = [typeof file === 'number' ? file : cString(file), BigInt(buffer.length)]
  const textOf = (length: bigint): string | undefined => {
    if (length >= 0n) return buffer.toString('latin1', 0, Number(length))
    const errno = c.errno()
    // A running task may remove the file or the attribute meanwhile.
    if ([ENOENT, ENOTDIR, ENOTSUP, ENODATA].includes(errno)) return undefined
    throw new PermanentMirrorError(`the extended attributes of ${displayPath(path)} cannot be read: ${nameOfErrno(errno)}`)
  }
  const names = textOf(typeof at === 'number' ? c.flistxattr(at, buffer, size) : c.llistxattr(at, buffer, size))
  if (!names) return undefined
  const attributes: Record<string, string> = {}
  for (const name of names.split('\0').sort()) {
    if (!isCopiedAttribute(name)) {
      if (name.startsWith('system.') && name.includes('acl')) onOther?.(name)
      continue
    }
    const key = cString(name)
    const value = textOf(typeof at === 'number' ? c.fgetxattr(at, key, buffer, size) : c.lgetxattr(at, key, buffer, size))
    if (value !== undefined) attributes[name] = value
    if (sizeOfAttributes(attributes) > attributesBytesMax)
      throw new PermanentMirrorError(`${displayPath(path)} has more than 1 MiB of extended attributes; remove some`)
  }
  return Object.keys(attributes).length === 0 ? undefined : attributes
}

/**
 * Gives a file exactly these attributes, and returns whether that changed any. It also removes an ACL that a new file has
 * inherited from its directory. The parameters are those of `readAttributes`.
 * @throws {PermanentMirrorError}
 */
export function writeAttributes(file: string, path: string, wanted: Attributes = {}): boolean {
  const [c, present] = [libc(), readAttributes(file, path) ?? {}]
  // Removals come first, because a file has little space for attributes.
  const changed = [
    ...Object.keys(present).filter((name) => !Object.hasOwn(wanted, name)),
    ...Object.keys(wanted).filter((name) => wanted[name] !== present[name]),
  ]
  for (const name of changed) {
    const at = cString(file)
    const key = cString(name)
    const value = wanted[name]
    const result = value === undefined ? c?.lremovexattr(at, key) : c?.lsetxattr(at, key, cString(value), BigInt(value.length), 0)
    if (result === 0) continue
    const reason = c === undefined ? 'its Node.js lacks node:ffi' : nameOfErrno(c.errno())
    throw new PermanentMirrorError(
      `the destination cannot store the extended attribute ${displayPath(name)} of ${displayPath(path)} (${reason}); choose a file system that can, or remove the attribute`,
    )
  }
  return changed.length > 0
}

function nameOfErrno(errno: number): string {
  return Object.entries(constants.errno).find(([, number]) => number === errno)?.[0] ?? `error ${errno}`
}
