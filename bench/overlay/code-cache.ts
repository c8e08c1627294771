import { createHash } from 'node:crypto'

/** The path of a bundle's code cache. It includes a source hash, because V8 only checks version, flags and source length. */
export function codeCacheOf(file: string, source: Buffer): string {
  return `${file}.${createHash('sha256').update(source).digest('hex').slice(0, 16)}.cache`
}
