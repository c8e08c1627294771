/** Decodes a user's text file: UTF-8, or UTF-16 with a byte order mark, as PowerShell writes it. */
import { isUtf8 } from 'node:buffer'
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js'
import { SkeinError } from '../errors.js'

export interface DecodedText {
  /** Without its byte order mark; line ends as in the file. */
  readonly text: string
  /** If true, each U+FFFD in `text` stands for invalid bytes. A valid UTF-8 file may hold that character itself. */
  readonly isDamaged: boolean
}

/** Why a file cannot be read as text. The file's name goes before it. */
export interface NotText {
  readonly why: string
}

/** The advice given for a file with invalid bytes. */
export const encodingHint = 'save the file as UTF-8, in the editor or with `iconv -f WINDOWS-1252 -t UTF-8`'

/** Invalid bytes are left to the caller, because they do no harm in a comment. @see WHATWG Encoding, "decode" */
export function decodeText(bytes: Uint8Array): DecodedText | NotText {
  const text = legacyHookDecode(bytes)
  if (text.includes('\0')) return { why: 'has NUL bytes, like UTF-32, or UTF-16 without a byte order mark; save it as UTF-8' }
  return { text, isDamaged: text.includes('\uFFFD') && !isUtf8(bytes) }
}

/** Returns the text, unless any of it is invalid. @param isExempt Selects the lines that may be. */
export function intactText(content: DecodedText | NotText, isExempt = (_line: string) => false): string | NotText {
  if ('why' in content) return content
  const at = content.isDamaged ? content.text.split('\n').findIndex((line) => line.includes('\uFFFD') && !isExempt(line)) : -1
  return at < 0 ? content.text : { why: `is not UTF-8 in line ${at + 1}; ${encodingHint}` }
}

/** Decodes a file in which only comments, the lines that begin with `#`, may have invalid bytes. */
export function decodeCommented(bytes: Uint8Array): string | NotText {
  return intactText(decodeText(bytes), (line) => line.trimStart().startsWith('#'))
}

/**
 * Decodes the file of an option.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function textOfFile(bytes: Uint8Array, file: string, option: string): string {
  const text = decodeCommented(bytes)
  if (typeof text === 'string') return text
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${file}: ${text.why}`, { option, got: file })
}

/**
 * Decodes a password or a key, in which every byte counts.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, which never quotes the input
 */
export function textOfStdin(bytes: Uint8Array, option: string): string {
  const text = intactText(decodeText(bytes))
  if (typeof text === 'string') return text
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: standard input ${text.why}`, { option })
}
