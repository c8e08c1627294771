/** Writes the headers of a tar archive. Pure. @see POSIX.1-2001, the pax interchange format */
import { sum } from '../../base/values/sum.js'

export interface TarEntry {
  /** One character for each byte, because a file's name need not be UTF-8. The same holds for `link`. */
  readonly path: string
  readonly type: 'file' | 'directory' | 'link' | 'hard-link'
  readonly mode: number
  readonly sizeBytes: number
  readonly modifiedMs: number
  readonly link?: string
  /** Default: root. */
  readonly uid?: number
  readonly gid?: number
  /** Further records for the extended header. */
  readonly more?: Readonly<Record<string, string>>
}

/** Only the archive of a volume holds named pipes. */
type Written = Omit<TarEntry, 'type'> & { readonly type: keyof typeof typeFlags }

export const blockBytes = 512
export const typeFlags = { file: '0', 'hard-link': '1', link: '2', directory: '5', pipe: '6' } as const
/** The largest number that a field of eleven octal digits holds. */
const fieldMax = 8 ** 11 - 1
/** Owners have seven digits. */
const ownerMax = 8 ** 7 - 1

export const archiveEnd = Buffer.alloc(2 * blockBytes)

/** The zeros that follow a file's content. */
export function paddingOf(sizeBytes: number): Buffer {
  return Buffer.alloc((blockBytes - (sizeBytes % blockBytes)) % blockBytes)
}

/** Values that do not fit their field go into an extended header. */
export function headerOf(entry: Written): Buffer {
  const { path, link = '', sizeBytes, type, uid = 0, gid = 0 } = entry
  const fits = (text: string): boolean => /^[ -~]{0,100}$/.test(text)
  const extended = Buffer.from(
    [
      fits(path) ? '' : paxRecord('path', path),
      fits(link) ? '' : paxRecord('linkpath', link),
      sizeBytes <= fieldMax ? '' : paxRecord('size', String(sizeBytes)),
      uid <= ownerMax ? '' : paxRecord('uid', String(uid)),
      gid <= ownerMax ? '' : paxRecord('gid', String(gid)),
      ...Object.entries(entry.more ?? {}).map(([key, value]) => paxRecord(key, value)),
    ].join(''),
    'latin1',
  )
  const header = block(entry, typeFlags[type])
  if (extended.length === 0) return header
  const announcement = block({ ...entry, path: 'PaxHeader', sizeBytes: extended.length }, 'x')
  return Buffer.concat([announcement, extended, paddingOf(extended.length), header])
}

/** A record starts with its own length, which includes the digits of that length. */
function paxRecord(key: string, value: string): string {
  const rest = ` ${key}=${value}\n`
  const bytes = rest.length
  return `${bytes + String(bytes + String(bytes).length).length}${rest}`
}

function block({ path, mode, sizeBytes, modifiedMs, link = '', uid = 0, gid = 0 }: Written, typeFlag: string): Buffer {
  const bytes = Buffer.alloc(blockBytes)
  const octal = (value: number, digits: number): string =>
    Math.max(0, Math.min(value, fieldMax)).toString(8).padStart(digits, '0')
  const owners = [uid, gid].map((id) => octal(Math.min(id, ownerMax), 7))
  const blankChecksum = ' '.repeat(8)
  const numbers = [octal(mode & 0o7777, 7), ...owners, octal(sizeBytes, 11), octal(Math.floor(modifiedMs / 1000), 11)]
  bytes.write(path, 0, 100, 'latin1')
  bytes.write(`${numbers.join('\0')}\0${blankChecksum}${typeFlag}`, 100)
  bytes.write(link, 157, 100, 'latin1')
  bytes.write('ustar\x0000', 257)
  const checksum = sum(bytes)
  bytes.write(`${octal(checksum, 6)}\0`, 148)
  return bytes
}
