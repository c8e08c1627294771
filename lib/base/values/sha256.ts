import { type BinaryLike, hash } from 'node:crypto'

/** The SHA-256 digest as 64 hexadecimal digits. Text is read as UTF-8. */
export function sha256Hex(data: BinaryLike): string {
  return hash('sha256', data)
}
