import { codeOf, messageOf } from '../../../../base/errors.js'
import type { DecodedText } from '../../../../base/text/decode-text.js'
import { kindOf } from '../../../../base/user-code.js'

/** A file that a stack file refers to, or why it is unreadable. `isAbsent` means that no file exists at that path. */
export type FileContent = DecodedText | { readonly why: string; readonly isAbsent: boolean }

/**
 * The files that a stack file refers to, by absolute path. Reading a stack is pure, so it only records missing files in `wanted`.
 * The caller loads them and reads the stack again.
 */
export class ReferencedFiles {
  readonly wanted = new Set<string>()
  readonly #read: ReadonlyMap<string, FileContent>

  constructor(read: ReadonlyMap<string, FileContent> = new Map()) {
    this.#read = read
  }

  /** Returns undefined if the file is not loaded yet. The result of the current pass must then be discarded. */
  get(path: string): FileContent | undefined {
    const content = this.#read.get(path)
    if (content === undefined) this.wanted.add(path)
    return content
  }
}

/** Reads at most `bytesMax` bytes from the start of a file. */
export type ReadFile = (file: string, bytesMax: number) => Promise<Uint8Array>

/** Wraps the caller's `read` option to validate what it returns. A string is converted to bytes. */
export function checkedRead(read: ReadFile): ReadFile {
  return async (file, bytesMax) => {
    const bytes = await read(file, bytesMax)
    if (typeof bytes?.length === 'number') return typeof bytes === 'string' ? Buffer.from(bytes) : bytes
    throw new TypeError(`the option read: expected a Uint8Array, got ${kindOf(bytes)}`)
  }
}

/** A human-readable reason why a file could not be read. */
export function readFailureReason(error: unknown): string {
  switch (codeOf(error)) {
    case 'ENOENT':
      return 'there is no such file'
    case 'EACCES':
      return 'permission denied'
    case 'EISDIR':
      return 'it is a directory'
    default:
      return messageOf(error)
  }
}
