import { createHash, timingSafeEqual } from 'node:crypto'
import { SkeinError } from '../../base/errors.js'
import { formatHostPort, type HostPort, parseHostPort } from '../../base/host-port.js'
import type { Random } from '../../base/random.js'
import { digestOf } from './certificate.js'
import { foundingRoot } from './founding-root.js'
import type { TokenRole } from './identity.js'
import { makeExpiringSeed } from './token-expiry.js'
import type { Trust } from './trust.js'

/**
 * A parsed join token: `SKN-1-<digest of the root>-<m|w><secret><checksum>`. The digest pins the cluster's root CA certificate.
 * The holder sends the secret only to a peer certified by that root.
 */
export interface JoinToken {
  /** What the bearer may join as. */
  readonly role: TokenRole
  /** SHA-256 of the root's certificate, in hex. */
  readonly root: string
  readonly secret: string
  /**
   * Bootstrap (founding) tokens only: the seed from which `root` and `secret` are derived. The holder may also bootstrap the
   * cluster.
   */
  readonly seed?: Uint8Array
}

/** A parsed join string: `skein://TOKEN@host:port[,host:port]`. */
export interface ParsedJoinString {
  readonly token: JoinToken
  /** `host:port` of peers to ask, at least one. Names are looked up anew at every dial. */
  readonly addresses: readonly string[]
}

/** 26 characters of [0-9a-z]: 134 bits, beyond guessing even offline. */
export const secretLength = 26

const alphabet = '0123456789abcdefghijklmnopqrstuvwxyz'
const scheme = 'skein://'
/** 256 bits in base 36. */
export const digestLength = 50
/** 20 bits: one mistyped token in a million passes, and then its secret is wrong. */
export const checksumLength = 4

/** A new join secret. @param random must be unguessable outside tests. */
export function makeSecret(random: Random): string {
  let secret = ''
  while (secret.length < secretLength) secret += alphabet[Math.floor(random() * alphabet.length)]
  return secret
}

/**
 * Creates a bootstrap token: `SKN-F1-<seed><checksum>`. Its holder may join as a manager until the manager token is rotated. Without
 * `seed`, the token is random, and may also bootstrap the cluster during its first day.
 * @param seed 32 secret, random bytes, for a token that may bootstrap for ever. Whoever can guess them can join as a manager.
 * @throws Never, if `seed` is omitted.
 * @example
 * import { makeFoundingToken } from 'skein'
 *
 * // Make it once, and give the same string to all three processes as `join`, with `expect: 3`.
 * console.log(`skein://${makeFoundingToken()}@10.0.0.1:7470,10.0.0.2:7470,10.0.0.3:7470`)
 */
export function makeFoundingToken(seed: Uint8Array = makeExpiringSeed(Date.now())): string {
  const body = `SKN-F1-${base36(seed)}`
  return body + checksumOf(body)
}

/** The text of a token. */
export function formatToken({ role, root, secret, seed }: JoinToken): string {
  if (seed !== undefined) return makeFoundingToken(seed)
  const body = `SKN-1-${base36(Buffer.from(root, 'hex'))}-${role === 'manager' ? 'm' : 'w'}${secret}`
  return body + checksumOf(body)
}

/** @throws {SkeinError} ERR_SKEIN_BAD_JOIN_STRING; `detail.part` is what is wrong: prefix, version, root, role, secret, seed, checksum */
export function parseToken(input: string): JoinToken {
  const text = canonicalCase(input)
  const [prefix, version, root = '', last = '', ...rest] = text.split('-')
  if (prefix !== 'SKN') throw badPart('prefix', 'a token begins with SKN-1- or SKN-F1-')
  if (version === 'F1') return parseFoundingToken(text, root, [last, ...rest].join(''))
  if (version === 'A1')
    throw badPart('version', 'this is an access key, which is for clients; a peer joins with the string of skein invite')
  if (version !== '1')
    throw badPart('version', `token version ${version ?? 'none'} is not known here; this skein knows 1, and F1 for founding`)
  if (root.length !== digestLength || !/^[0-9a-z]+$/.test(root))
    throw badPart(
      'root',
      `expected ${digestLength} characters of [0-9a-z] after SKN-1-, which identify the cluster's root certificate, got ${root.length}; copy the whole string again`,
    )
  const letter = last[0]
  if (letter !== 'm' && letter !== 'w') throw badPart('role', `expected m (manager) or w (worker), got ${letter ?? 'nothing'}`)
  const length = last.length - 1 - checksumLength
  if (rest.length > 0 || length !== secretLength || !/^[0-9a-z]+$/.test(last)) {
    const more = rest.length > 0 ? ' and more after a dash' : ''
    throw badPart('secret', `expected ${secretLength} characters of [0-9a-z] and a checksum, got ${Math.max(0, length)}${more}`)
  }
  const body = text.slice(0, -checksumLength)
  const rootAt = 'SKN-1-'.length
  const roleAt = rootAt + digestLength + 1
  const partAt = (at: number): string => (at < roleAt ? 'root' : at === roleAt ? 'role' : 'secret')
  if (checksumOf(body) !== text.slice(-checksumLength)) throw mistyped(text, rootAt, partAt)
  const digest = base36ToHex(root)
  if (digest === undefined) throw badPart('root', 'larger than any digest')
  return { role: letter === 'm' ? 'manager' : 'worker', root: digest, secret: last.slice(1, 1 + secretLength) }
}

/** Restores the token's canonical case, which a QR code or a form may have changed. */
export function canonicalCase(token: string): string {
  return token.toLowerCase().replace(/^[^-]*(-[^-]*)?/, (prefixAndVersion) => prefixAndVersion.toUpperCase())
}

function parseFoundingToken(text: string, body: string, more: string): JoinToken {
  const length = digestLength + checksumLength
  if (more !== '' || body.length !== length || !/^[0-9a-z]+$/.test(body)) {
    const got = more === '' ? body.length : 'more after a dash'
    throw badPart('seed', `expected ${digestLength} characters of [0-9a-z] and a checksum of ${checksumLength}, got ${got}`)
  }
  if (checksumOf(text.slice(0, -checksumLength)) !== text.slice(-checksumLength))
    throw mistyped(text, 'SKN-F1-'.length, () => 'seed')
  const digits = base36ToHex(body.slice(0, digestLength))
  if (digits === undefined) throw badPart('seed', 'larger than any seed')
  const seed = new Uint8Array(Buffer.from(digits, 'hex'))
  const { certificate, secret } = foundingRoot(seed)
  return { role: 'manager', root: digestOf(certificate), secret, seed }
}

/**
 * Locates a wrong character or a swapped pair by trying corrections until the checksum matches. Once in a few hundred cases, a
 * correction in another part also matches by chance. The error then names no location.
 */
function mistyped(text: string, from: number, partAt: (at: number) => string): SkeinError {
  const [body, checksum] = [text.slice(0, -checksumLength), text.slice(-checksumLength)]
  const fits = (at: number, instead: string): boolean =>
    checksumOf(body.slice(0, at) + instead + body.slice(at + instead.length)) === checksum
  const parts = new Set<string>()
  for (let at = from; at < body.length; at++) {
    if (body[at] === '-') continue
    const part = partAt(at)
    const isSwapped = at + 1 < body.length && fits(at, `${body[at + 1]}${body[at]}`)
    if (isSwapped || [...(part === 'role' ? 'mw' : alphabet)].some((character) => fits(at, character))) parts.add(part)
  }
  const [part, another] = parts
  if (part !== undefined && another === undefined)
    return badPart(part, 'a character of it was mistyped; copy the join string again')
  return badPart('checksum', 'it does not fit the rest: characters of the token were mistyped; copy it again')
}

/** The trust data that a token gives its holder. */
export function trustOfToken({ root, seed }: JoinToken): Trust {
  if (seed === undefined) return { type: 'pin', digest: root }
  const { cluster, certificate } = foundingRoot(seed)
  return { type: 'roots', cluster, roots: [certificate], retired: [], crosses: [] }
}

/** Compares two secrets in constant time. */
export function secretsEqual(a: string, b: string): boolean {
  return timingSafeEqual(createHash('sha256').update(a).digest(), createHash('sha256').update(b).digest())
}

/** Formats the token and addresses as a join string, which is all that another host needs to join. */
export function formatJoinString({ token, addresses }: ParsedJoinString): string {
  return `${scheme}${formatToken(token)}@${addresses.join(',')}`
}

/**
 * Reads `skein://TOKEN@host:port[,host:port]`; IPv6 hosts stand in brackets.
 * @throws {SkeinError} ERR_SKEIN_BAD_JOIN_STRING; `detail.part`: scheme, address, or a part of the token. The message never shows the secret.
 */
export function parseJoinString(input: string): ParsedJoinString {
  const parts = splitJoinString(input)
  const token = parseToken(parts.token)
  const addresses = parts.addresses()
  const duplicate = addresses.find((address, index) => addresses.indexOf(address) !== index)
  // In a list of initial managers, a duplicate is probably a typo for another address, and the bootstrap would wait for that
  // peer.
  if (duplicate !== undefined && token.seed !== undefined)
    throw badPart('address', `${duplicate} appears twice; list each initial manager once`)
  return { token, addresses: [...new Set(addresses)] }
}

/** The addresses are parsed on demand, so that an error in the token is reported first. */
export function splitJoinString(input: string): { readonly token: string; addresses(): readonly string[] } {
  const text = unquoted(input)
  if (text.slice(0, scheme.length).toLowerCase() !== scheme) {
    const got = text === '' ? 'nothing' : `something that begins with "${text.slice(0, 8)}"`
    throw badPart('scheme', `expected ${scheme}TOKEN@host:port[,host:port], got ${got}`)
  }
  const at = text.indexOf('@')
  if (at === -1) throw badPart('address', 'no @ between the token and the addresses')
  const addresses = () =>
    text
      .slice(at + 1)
      .split(',')
      .map(readAddress)
      .map(formatHostPort)
  return { token: text.slice(scheme.length, at), addresses }
}

/** Strips the white space, byte-order mark or quotes that files and chats add. */
export function unquoted(input: string): string {
  const text = input.trim()
  return /^(["']).*\1$/s.test(text) ? text.slice(1, -1).trim() : text
}

function readAddress(text: string): HostPort {
  const address = parseHostPort(text.trim())
  if (address !== undefined && address.port > 0) return address
  const got = /skn-/i.test(text) ? 'another join string behind the first; give one' : `got "${text}"`
  throw badPart('address', `expected host:port, ${got}`)
}

export function checksumOf(body: string): string {
  return base36(createHash('sha256').update(body).digest()).slice(-checksumLength)
}

export function base36(bytes: Uint8Array): string {
  return BigInt(`0x${Buffer.from(bytes).toString('hex')}`)
    .toString(36)
    .padStart(digestLength, '0')
}

export function base36ToHex(text: string): string | undefined {
  let value = 0n
  for (const character of text) value = value * 36n + BigInt(alphabet.indexOf(character))
  const digits = value.toString(16).padStart(64, '0')
  return digits.length === 64 ? digits : undefined
}

function badPart(part: string, message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_BAD_JOIN_STRING', `join string, ${part}: ${message}`, { part })
}
