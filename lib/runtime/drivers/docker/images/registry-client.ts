/**
 * An HTTP client for image registries that needs no Docker engine. It checks credentials, resolves a tag to its digest, lists an
 * image's platforms and downloads layers.
 * @see The OCI distribution specification, and Docker's token authentication
 */

import { createHash } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { createSecureContext, rootCertificates, type SecureContext } from 'node:tls'
import { readStreamAtMost } from '../../../../base/async/read-stream.js'
import { messageOf } from '../../../../base/errors.js'
import { sendOutgoing } from '../../../../base/net/outgoing-request.js'
import { providerMessage } from '../../../../base/text/provider-message.js'
import { sha256Hex } from '../../../../base/values/sha256.js'
import {
  type Credentials,
  digestForm,
  dockerHub,
  type ImageReference,
  registryErrorMessage,
} from '../../../../model/data/image.js'
import type { RegistryAnswer } from '../../engine-store.js'
import { type ImageVariant, variantFor } from './image-platform.js'

export interface RegistryAccess {
  readonly credentials: Credentials | undefined
  /** Allows an unverified certificate and plain HTTP, like an engine's `--insecure-registry`. */
  readonly isInsecure: boolean
  readonly signal: AbortSignal
}

type Rejection = Exclude<RegistryAnswer, { type: 'found' }> & {
  /** The registry responded with 429 or 5xx. */
  readonly isOverloaded?: true
  /** The status was 403, which a bot filter in front of the registry sends too. */
  readonly isForbidden?: true
  /** The registry responded, but its certificate was rejected. */
  readonly isUntrusted?: true
}
/** `DOWNLOAD` is a GET that leaves the body of a successful response unread. */
type Method = 'GET' | 'HEAD' | 'DOWNLOAD'

interface Reply {
  readonly url: URL
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  /** The message of a rejection, without credentials. */
  readonly explanation?: string
  readonly unread?: IncomingMessage
}

interface Layer {
  readonly digest: string
  readonly size: number
}

export interface Descriptor extends Layer {
  readonly mediaType: string
}

interface Manifest {
  readonly layers?: readonly Layer[]
  /** Set in an index. */
  readonly manifests?: readonly ImageVariant[]
}

type FetchedManifest = Manifest & { readonly descriptor: Descriptor }

/** Includes the list types, so that one digest serves nodes of all platforms. */
const accept = [
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.v2+json',
].join(', ')
/** The largest manifest that registries accept. */
const bodyBytesMax = 4 * 1024 * 1024
const redirectsMax = 5
const stalledMs = 120_000

/** For a reference with a digest, finds out whether the registry has that digest. Never rejects. */
export async function lookUpTag(
  reference: ImageReference,
  access: RegistryAccess,
): Promise<Extract<RegistryAnswer, { type: 'found' }> | Rejection> {
  const { registry } = reference
  const path = manifestPath(reference)
  try {
    // HEAD does not count against Docker Hub's pull limit.
    const head = await request('HEAD', registry, path, access)
    if (head.status !== 200) return rejectionOf(head)
    const digest = String(head.headers['docker-content-digest'])
    if (digestForm.test(digest)) return { type: 'found', digest }
    return await hashManifest(reference, access)
  } catch (error) {
    return unreachable(error, access)
  }
}

/** Fetches the manifest and computes its digest, instead of trusting the digest that the registry reports. Never rejects. */
export async function hashManifest(reference: ImageReference, access: RegistryAccess): Promise<RegistryAnswer> {
  try {
    const fullResponse = await request('GET', reference.registry, manifestPath(reference), access)
    if (fullResponse.status !== 200) return rejectionOf(fullResponse)
    if (!fullResponse.body.includes('"schemaVersion"')) return { type: 'unreachable', why: 'the response is not a manifest' }
    return { type: 'found', digest: `sha256:${sha256Hex(fullResponse.body)}` }
  } catch (error) {
    return unreachable(error, access)
  }
}

/** The per-platform images of an index. Empty for a single-platform image, and undefined if the request fails. Never rejects. */
export async function listVariants(
  reference: ImageReference,
  access: RegistryAccess,
): Promise<readonly ImageVariant[] | undefined> {
  try {
    const { manifests = [] } = await fetchManifest(reference, access)
    return manifests.filter(({ digest }) => digestForm.test(digest))
  } catch {
    return undefined // the engine's own pull then reports the reason
  }
}

/** Fetches the manifest with the reference's digest. If that is an index, fetches its manifest for the platform. */
export async function findManifest(
  reference: ImageReference,
  platform: string,
  access: RegistryAccess,
): Promise<FetchedManifest> {
  const fetched = await fetchManifest(reference, access)
  if (fetched.manifests === undefined) return fetched
  const digest = variantFor(fetched.manifests, platform)?.digest ?? ''
  if (!digestForm.test(digest)) throw new Error(`${reference.registry} has no such image for ${platform}`)
  return await fetchManifest({ ...reference, digest }, access)
}

/** The compressed layers of a manifest. Read each layer's content before asking for the next. */
export async function* downloadLayers(
  reference: ImageReference,
  { layers }: Manifest,
  access: RegistryAccess,
): AsyncGenerator<Layer & { readonly content: AsyncIterable<Buffer> }> {
  const { registry, repository } = reference
  async function* contentOf({ digest, size }: Layer): AsyncGenerator<Buffer> {
    const { unread } = await requestOrThrow('DOWNLOAD', registry, `/v2/${repository}/blobs/${digest}`, access)
    const hash = createHash('sha256')
    let leftBytes = size
    for await (const chunk of unread as AsyncIterable<Buffer>) {
      leftBytes -= chunk.length
      if (leftBytes < 0) break
      hash.update(chunk)
      yield chunk
    }
    if (leftBytes !== 0 || `sha256:${hash.digest('hex')}` !== digest) throw new Error(`${registry} has sent a damaged layer`)
  }
  if (!layers?.every(({ digest, size }) => digestForm.test(digest) && Number.isSafeInteger(size) && size >= 0))
    throw new Error(`${registry} has sent a damaged manifest`)
  for (const layer of layers) yield { ...layer, content: contentOf(layer) }
}

/** Rejects unless the manifest has the reference's digest. */
async function fetchManifest(reference: ImageReference, access: RegistryAccess): Promise<FetchedManifest> {
  const { headers, body } = await requestOrThrow('GET', reference.registry, manifestPath(reference), access)
  const digest = `sha256:${sha256Hex(body)}`
  if (digest !== reference.digest) throw new Error(`${reference.registry} has sent a damaged manifest`)
  const [mediaType = ''] = String(headers['content-type']).split(';')
  return { ...(JSON.parse(body.toString()) as Manifest), descriptor: { mediaType, digest, size: body.length } }
}

async function requestOrThrow(method: Method, registry: string, path: string, access: RegistryAccess): Promise<Reply> {
  const reject = (rejection: Rejection): never => {
    throw new Error(registryErrorMessage(registry, rejection, access.credentials))
  }
  const reply = await request(method, registry, path, access).catch((error: unknown) => reject(unreachable(error, access)))
  return reply.status === 200 ? reply : reject(rejectionOf(reply))
}

function manifestPath({ repository, tag, digest }: ImageReference): string {
  return `/v2/${repository}/manifests/${digest ?? tag}`
}

/** Resolves with undefined if the registry accepts the credentials. Never rejects. */
export async function checkLogin(registry: string, access: RegistryAccess): Promise<Rejection | undefined> {
  try {
    const reply = await request('GET', registry, '/v2/', access)
    return reply.status === 200 ? undefined : rejectionOf(reply)
  } catch (error) {
    return unreachable(error, access)
  }
}

/** A registry explains a rejection in `errors[].message`, and Docker's token server in `details`. */
function explanationIn(body: Buffer): string {
  try {
    const { errors, details } = JSON.parse(body.toString()) as { errors?: { message?: unknown }[]; details?: unknown }
    const explanation = errors?.[0]?.message ?? details
    return typeof explanation === 'string' ? explanation : ''
  } catch {
    return '' // a response to HEAD, or the page of a proxy
  }
}

function rejectionOf({ status, explanation }: Reply): Rejection {
  const why = explanation ? `HTTP ${status}: ${explanation}` : `HTTP ${status}`
  if (status === 401 || status === 403) return { type: 'denied', why, ...(status === 403 && { isForbidden: true }) }
  if (status === 429 || status >= 500) return { type: 'unreachable', why, isOverloaded: true }
  return { type: status === 404 ? 'missing' : 'unreachable', why }
}

function unreachable(error: unknown, { signal }: RegistryAccess): Rejection {
  if (signal.aborted) return { type: 'unreachable', why: 'no response in time' }
  const why = messageOf(error).trim()
  // This is OpenSSL's text, which covers dozens of codes.
  return { type: 'unreachable', why, ...(/certificate/i.test(why) && { isUntrusted: true }) }
}

/** The CA certificates that a Docker engine on this host would trust: the system's, and those in `certs.d` for the registry. */
async function authoritiesFor(registry: string): Promise<readonly string[]> {
  const dir = `/etc/docker/certs.d/${registry}`
  const own = (await readdir(dir).catch(() => [])).filter((name) => name.endsWith('.crt')).map((name) => `${dir}/${name}`)
  const { SSL_CERT_FILE, NODE_EXTRA_CA_CERTS } = process.env
  const system = SSL_CERT_FILE ? [SSL_CERT_FILE] : ['/etc/ssl/certs/ca-certificates.crt', '/etc/pki/tls/certs/ca-bundle.crt']
  // Each of these files is optional.
  const read = (files: readonly string[]) => Promise.all(files.map((file) => readFile(file, 'utf8').catch(() => '')))
  const roots = (await read(system)).filter(Boolean)
  return [...(roots.length > 0 ? roots : rootCertificates), ...(await read([...own, NODE_EXTRA_CA_CERTS ?? ''])).filter(Boolean)]
}

/** Asks anonymously first, and then answers the registry's challenge. */
async function request(method: Method, registry: string, path: string, input: RegistryAccess): Promise<Reply> {
  // One context serves all requests, because parsing the authorities takes tens of milliseconds.
  const access = {
    ...input,
    secureContext: createSecureContext({ ca: input.isInsecure ? [] : [...(await authoritiesFor(registry))] }),
  }
  const host = registry === dockerHub ? 'registry-1.docker.io' : registry
  const first = await send(method, new URL(`https://${host}${path}`), undefined, access).catch((error: unknown) => {
    if (!access.isInsecure) throw error
    return send(method, new URL(`http://${host}${path}`), undefined, access)
  })
  if (first.status !== 401) return first
  // A host that the registry redirects to does not get the registry's password.
  const login = first.url.host === new URL(`${first.url.protocol}//${host}`).host ? access.credentials : undefined
  const basic = login && `Basic ${Buffer.from(`${login.username}:${login.password}`).toString('base64')}`
  const challenge = first.headers['www-authenticate'] ?? ''
  if (!/^bearer /i.test(challenge)) return basic === undefined ? first : await send(method, first.url, basic, access)
  const granted = await send('GET', tokenUrl(challenge), basic, access)
  if (granted.status !== 200) return granted
  return await send(method, first.url, `Bearer ${tokenIn(granted)}`, access)
}

function tokenUrl(challenge: string): URL {
  const field = (name: string): string | undefined => new RegExp(`\\b${name}="([^"]*)"`, 'i').exec(challenge)?.[1]
  const url = new URL(field('realm') ?? '')
  for (const name of ['service', 'scope']) {
    const value = field(name)
    if (value !== undefined) url.searchParams.set(name, value)
  }
  return url
}

function tokenIn({ url, body }: Reply): string {
  try {
    const { token, access_token: other } = JSON.parse(body.toString()) as Record<string, unknown>
    return String(token ?? other)
  } catch {
    // The parser's own message would quote the body.
    throw new Error(`${url.host} sent no token`)
  }
}

async function send(
  method: Method,
  url: URL,
  authorization: string | undefined,
  access: RegistryAccess & { readonly secureContext: SecureContext },
  redirects = 0,
): Promise<Reply> {
  const { isInsecure, signal, secureContext } = access
  if (url.protocol !== 'https:' && !isInsecure) throw new Error(`it refers to ${url.host} without TLS`)
  const headers = { accept, ...(authorization !== undefined && { authorization }) }
  const options = { headers, signal, secureContext, stallMs: stalledMs, rejectUnauthorized: !isInsecure }
  const response = await sendOutgoing(url, { ...options, method: method === 'HEAD' ? method : 'GET' })
  const status = response.statusCode ?? 0
  const reply = { url, status, headers: response.headers }
  if (method === 'DOWNLOAD' && status === 200) return { ...reply, body: Buffer.alloc(0), unread: response }
  const body = await readStreamAtMost(response, bodyBytesMax + 1)
  if (body.length > bodyBytesMax) throw new Error(`its answer has more than ${bodyBytesMax} bytes`)
  const secrets = [access.credentials?.password, authorization?.split(' ')[1]]
  if (status >= 400) return { ...reply, body, explanation: providerMessage(explanationIn(body), secrets) }
  const { location } = response.headers
  if (status < 300 || location === undefined || redirects === redirectsMax) return { ...reply, body }
  const next = new URL(location, url)
  return await send(method, next, next.origin === url.origin ? authorization : undefined, access, redirects + 1)
}
