/**
 * The handshake that turns a TLS connection into a link: an authenticated connection to a peer or client, with an agreed wire
 * version. The dialler is the end that connected, and the acceptor the end that listened.
 */

import { assert, unreachable } from '../../base/assert.js'
import { SkeinError } from '../../base/errors.js'
import { firstReleaseOf, releaseVersion } from '../../base/version.js'
import { decode, encode } from '../../base/wire/codec.js'
import * as wire from '../../base/wire/decode.js'
import { unagreedVersion } from '../../base/wire/frame.js'
import { certificateMaxBytes, chainMax, type Identity, type LinkRole, type LinkSide } from '../../protocol/security/index.js'
import { errorFromWire, errorToWire } from './remote-errors.js'

/** The wire versions an end can speak. */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

/** A `bulk` link is a second link to the same peer, for large transfers. It never replaces the main link. */
export type LinkPurpose = 'all' | 'bulk'

/** The local end's inputs to the handshake. */
export interface LocalEnd {
  /** Own node id; '' for a client. */
  readonly node: string
  /** The local role. An older certificate of the same node may have a different role. */
  readonly role: LinkRole
  readonly versions: VersionRange
  /** Random per process start: tells a restarted peer from the same one dialling twice. */
  readonly instance: string
  /** The purpose that the dialler requests. An acceptor takes it from the claim instead. */
  readonly purpose: LinkPurpose
  /** Certificates that the other end may need to verify ours. */
  readonly chain: readonly Uint8Array[]
  /** The other end's address, for messages. */
  readonly remote: string
  /** The expected node id. Any other node is refused. Undefined accepts any node. */
  readonly meant: string | undefined
  /** Identifies the other end from its TLS certificate and the chain it sent. @throws {SkeinError} if verification fails */
  identify(chain: readonly Uint8Array[]): Identity
  /** The owner's final admission check. Returns an error to refuse the link, or undefined to accept it. */
  admit(identity: Identity, instance: string, version: number): SkeinError | undefined
}

export interface EstablishedHandshake {
  readonly type: 'established'
  readonly identity: Identity
  readonly version: number
  readonly purpose: LinkPurpose
  /** The other end's process: a restarted peer has the same node id and another instance. */
  readonly instance: string
}

/** The messages to send, and the outcome if the handshake is over. `receive` must not be called after an outcome. */
export interface HandshakeStep {
  readonly send: readonly Uint8Array[]
  readonly outcome?: EstablishedHandshake | { readonly type: 'failed'; readonly error: SkeinError }
}

/** The largest handshake message: a full certificate chain plus headroom. */
const messageMaxBytes = chainMax * certificateMaxBytes + 4096
/** First bytes of the one message whose form never changes: magic, min version, max version. */
const magic = Buffer.from('skein')

const instance = wire.transform(wire.string, (value, path) => {
  if (/^[\w-]{1,32}$/.test(value)) return value
  throw wire.badMessage(path, '1 to 32 word characters', value)
})
const chain = wire.transform(wire.array(wire.bytes), (value, path) => {
  if (value.length <= chainMax && value.every((each) => each.length <= certificateMaxBytes)) return value
  throw wire.badMessage(path, `at most ${chainMax} certificates of at most ${certificateMaxBytes} bytes`, value)
})
const readMessage = wire.tagged('type', {
  claim: wire.object({ instance, chain, purpose: wire.oneOf('all', 'bulk') }),
  answer: wire.object({ instance, chain }),
  ready: wire.object({}),
  // `proof` lets the peer authenticate the rejection. Only authenticated peers receive it.
  refuse: wire.object({
    code: wire.string,
    message: wire.string,
    detail: wire.optional(wire.anything),
    proof: wire.optional(wire.object({ instance, chain })),
  }),
})
type Message = wire.Read<typeof readMessage>
type Proof = NonNullable<Extract<Message, { type: 'refuse' }>['proof']>

/** Refusal codes accepted without proof, even from a stranger at a peer's old address. They end only the current dial. */
const unauthenticatedCodes: ReadonlySet<string> = new Set([
  'ERR_SKEIN_BAD_CERTIFICATE',
  'ERR_SKEIN_OTHER_CLUSTER',
  'ERR_SKEIN_BUSY',
  'ERR_SKEIN_STOPPED',
  'ERR_SKEIN_UNREACHABLE',
])
/**
 * Rejection codes accepted from a holder of our own key, which only report a duplicate. Accepting more codes would let a thief shut
 * down the node whose key it stole.
 */
const duplicateCodes: ReadonlySet<string> = new Set(['ERR_SKEIN_ALREADY_EXISTS', 'ERR_SKEIN_PRECONDITION'])

/**
 * The link handshake as a pure state machine: hello both ways (versions) → claim → answer → ready. TLS has already proved that
 * each end holds its certificate's key. Trust is checked here, so that a refusing end can send its reason.
 */
export class Handshake {
  readonly #side: LinkSide
  readonly #self: LocalEnd
  #waitsFor: 'hello' | Message['type'] = 'hello'
  #version = unagreedVersion
  #established: EstablishedHandshake | undefined

  constructor(side: LinkSide, self: LocalEnd) {
    this.#side = side
    this.#self = self
  }

  /** The version frames carry from here on; `unagreedVersion` until both hellos were seen. */
  get version(): number {
    return this.#version
  }

  start(): HandshakeStep {
    const { min, max } = this.#self.versions
    return { send: [Buffer.from([...magic, min, max])] }
  }

  receive(payload: Uint8Array): HandshakeStep {
    assert(this.#waitsFor !== 'refuse', 'nothing is received after the outcome')
    try {
      if (this.#waitsFor === 'hello') return this.#onHello(payload)
      const message = readMessage(decode(payload, messageMaxBytes), 'handshake')
      if (message.type === 'refuse') return this.#onRefuse(message)
      if (message.type !== this.#waitsFor) throw wire.badMessage('handshake.type', this.#waitsFor, message.type)
      switch (message.type) {
        case 'claim':
          return this.#onClaim(message)
        case 'answer':
          return this.#onAnswer(message)
        case 'ready':
          return { send: [], outcome: this.#known() }
        default:
          return unreachable(message)
      }
    } catch (error) {
      if (error instanceof SkeinError) return this.#fail(error)
      throw error
    }
  }

  #onHello(payload: Uint8Array): HandshakeStep {
    const ours = this.#self.versions
    const theirs = readHello(payload)
    const agreed = Math.min(ours.max, theirs.max)
    if (agreed < Math.max(ours.min, theirs.min)) {
      const message = versionMismatch(this.#self.remote, ours, theirs)
      // Send no rejection: the other end has both hellos and reaches the same result.
      return failed(new SkeinError('ERR_SKEIN_WIRE_VERSION', message, { ours: ours.max, theirs: theirs.max }))
    }
    this.#version = agreed
    if (this.#side === 'acceptor') return this.#wait('claim')
    const { instance: process, chain: sent, purpose } = this.#self
    return this.#wait('answer', { type: 'claim', instance: process, chain: [...sent], purpose })
  }

  #onClaim(theirs: Extract<Message, { type: 'claim' }>): HandshakeStep {
    const rejection = this.#identifyAndAdmit(theirs, theirs.purpose)
    if (rejection !== undefined) return rejection
    const { instance: process, chain: sent } = this.#self
    return this.#wait('ready', { type: 'answer', instance: process, chain: [...sent] })
  }

  #onAnswer(theirs: Extract<Message, { type: 'answer' }>): HandshakeStep {
    const rejection = this.#identifyAndAdmit(theirs, this.#self.purpose)
    return rejection ?? { send: [encode({ type: 'ready' })], outcome: this.#known() }
  }

  /** Identifies and admits the other end. Returns a step only to refuse it. */
  #identifyAndAdmit(
    theirs: { readonly instance: string; readonly chain: readonly Uint8Array[] },
    purpose: LinkPurpose,
  ): HandshakeStep | undefined {
    const { remote } = this.#self
    let identity: Identity
    try {
      identity = this.#self.identify(theirs.chain)
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      return this.#fail(withMessagePrefix(`${remote}: `, error), withMessagePrefix('your ', error))
    }
    const rejection =
      this.#rejectOwnId(identity, theirs.instance) ??
      this.#rejectUnexpectedNode(identity) ??
      this.#self.admit(identity, theirs.instance, this.#version)
    if (rejection !== undefined)
      return this.#fail(rejection, rejection, { instance: this.#self.instance, chain: [...this.#self.chain] })
    this.#established = { type: 'established', identity, version: this.#version, purpose, instance: theirs.instance }
    return undefined
  }

  #onRefuse({ code, message, detail, proof }: Extract<Message, { type: 'refuse' }>): HandshakeStep {
    const address = this.#self.remote
    const text = `${address} refused the connection: ${message}`
    if (unauthenticatedCodes.has(code) || this.#isAuthority(code, proof)) return failed(errorFromWire(code, text, detail, 'link'))
    return failed(new SkeinError('ERR_SKEIN_UNREACHABLE', `${text} (the sender is not authenticated as a manager)`, { address }))
  }

  /**
   * Whether a refusal is authoritative. Any admissible manager qualifies, even if we dialled another node. A holder of our own
   * key qualifies only for `duplicateCodes`.
   */
  #isAuthority(code: string, proof: Proof | undefined): boolean {
    if (proof === undefined) return false
    try {
      const identity = this.#self.identify(proof.chain)
      if (identity.node !== '' && identity.node === this.#self.node)
        return duplicateCodes.has(code) && identity.role === this.#self.role
      return identity.role === 'manager' && this.#self.admit(identity, proof.instance, this.#version) === undefined
    } catch (error) {
      if (error instanceof SkeinError) return false
      throw error
    }
  }

  /** Rejects a peer that has our own node id. The acceptor detects this first. */
  #rejectOwnId({ node: theirs, role: theirRole }: Identity, theirInstance: string): SkeinError | undefined {
    const { node, role, instance: ours, remote } = this.#self
    if (node === '' || theirs !== node) return undefined
    if (role === 'manager' && theirRole !== 'manager') {
      const message = `certificate (wrong-role): ${remote} has an older key of this node, which is a manager since`
      return new SkeinError('ERR_SKEIN_BAD_CERTIFICATE', message, { reason: 'wrong-role' })
    }
    if (theirInstance === ours) {
      return new SkeinError('ERR_SKEIN_PRECONDITION', `${remote} leads back to this peer itself`, {
        what: 'link',
        reason: 'misconfigured',
      })
    }
    const message = `another process uses the node id ${node}; give each its own data directory`
    return new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'node', name: node })
  }

  #rejectUnexpectedNode({ node, role }: Identity): SkeinError | undefined {
    const { meant, remote: address } = this.#self
    if (meant === undefined || meant === node) return undefined
    return new SkeinError('ERR_SKEIN_UNREACHABLE', `${address} is where ${node || role} lives now, not ${meant}`, { address })
  }

  #known(): EstablishedHandshake {
    assert(this.#established !== undefined, 'both ends have met')
    return this.#established
  }

  #wait(next: Message['type'], message?: Message): HandshakeStep {
    this.#waitsFor = next
    return { send: message === undefined ? [] : [encode(message)] }
  }

  /** @param proof authenticates the rejection. Omit it for unauthenticated peers. */
  #fail(error: SkeinError, forThem: SkeinError = error, proof?: Proof): HandshakeStep {
    this.#waitsFor = 'refuse'
    const rejection = { type: 'refuse', ...errorToWire(forThem), ...(proof && { proof }) }
    return { send: [encode(rejection)], outcome: { type: 'failed', error } }
  }
}

function versionMismatch(remote: string, ours: VersionRange, theirs: VersionRange): string {
  if (theirs.max > ours.max)
    return `${remote} runs a newer skein, which needs feature level ${theirs.min} or higher, and this is skein ${releaseVersion} (level ${ours.max}); upgrade it`
  const needed = firstReleaseOf(ours.min)
  const versions = `${remote} runs skein ${firstReleaseOf(theirs.max)} (feature level ${theirs.max}), and this is skein ${releaseVersion}, which works only with ${needed} (level ${ours.min}) or later`
  return `${versions}; upgrade every node and client to ${needed} first, or stop all peers and start them with ${releaseVersion}`
}

function readHello(payload: Uint8Array): VersionRange {
  const [min, max] = payload.subarray(magic.length)
  // Longer is fine: a newer hello may have more fields.
  if (magic.compare(payload.subarray(0, magic.length)) !== 0 || min === undefined || max === undefined || min < 1 || min > max) {
    throw wire.badMessage('handshake', 'a hello of skein', payload)
  }
  return { min, max }
}

function failed(error: SkeinError): HandshakeStep {
  return { send: [], outcome: { type: 'failed', error } }
}

function withMessagePrefix(whose: string, error: SkeinError): SkeinError {
  return new SkeinError(error.code, whose + error.message, error.detail, { cause: error.cause })
}
