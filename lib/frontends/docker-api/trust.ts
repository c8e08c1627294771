/** The cluster's root certificate, as Docker shows it for the swarm and for each node. */
import { X509Certificate } from 'node:crypto'
import type { CertificateAuthority } from '../../protocol/contract/authority.js'
import type { DockerApiDeps } from './route.js'

interface TlsInfo {
  readonly TrustRoot?: string
  readonly CertIssuerSubject?: string
  readonly CertIssuerPublicKey?: string
}

export interface SwarmTlsInfo {
  readonly ofCluster: TlsInfo
  readonly isRotating: boolean
  ofNode(node: { readonly id: string; readonly name: string }): TlsInfo
}

/** Every list of nodes needs the roots, and they change once in years. A rotation shows at most this much later. */
const cacheMs = 5_000

export function trustOf({ cluster, clock, rights, reads }: DockerApiDeps): () => Promise<SwarmTlsInfo> {
  let cached: { readonly trust: SwarmTlsInfo; readonly untilMs: number } | undefined
  const read = async (): Promise<SwarmTlsInfo> => {
    // An access key that is limited to one namespace skips this cluster-wide call.
    const authority = (await rights()).isConfined ? undefined : await cluster.ca.show({ certificates: true })
    cached = { trust: trustIn(authority), untilMs: clock.now() + cacheMs }
    return cached.trust
  }
  return async () => (cached !== undefined && clock.now() < cached.untilMs ? cached.trust : await reads.get('trust', read))
}

function trustIn(authority: CertificateAuthority | undefined): SwarmTlsInfo {
  const [newest = {}, older = {}] = (authority?.roots ?? []).map(({ certificate }) => (certificate ? tlsInfoOf(certificate) : {}))
  // During a root rotation, these nodes still have a certificate from the older root.
  const waiting = new Set(authority?.waitingFor)
  return {
    ofCluster: newest,
    isRotating: waiting.size > 0,
    ofNode: ({ id, name }) => (waiting.has(id) || waiting.has(name) ? older : newest),
  }
}

function tlsInfoOf(pem: string): TlsInfo {
  const { raw, publicKey } = new X509Certificate(pem)
  // RFC 5280 §4.1: the issuer follows the version, the serial number and the algorithm.
  let at = elementAt(raw, elementAt(raw, 0).content).content
  for (let skipped = 0; skipped < 3; skipped++) at = elementAt(raw, at).end
  return {
    TrustRoot: pem,
    CertIssuerSubject: raw.toString('base64', at, elementAt(raw, at).end),
    CertIssuerPublicKey: publicKey.export({ type: 'spki', format: 'der' }).toString('base64'),
  }
}

/** The bounds of a DER element. Node has validated the certificate, but gives its names only as text. */
function elementAt(der: Buffer, at: number): { readonly content: number; readonly end: number } {
  const first = der.readUInt8(at + 1)
  const lengthBytes = first < 0x80 ? 0 : first - 0x80
  const content = at + 2 + lengthBytes
  return { content, end: content + (lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes)) }
}
