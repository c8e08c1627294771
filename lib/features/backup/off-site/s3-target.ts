/**
 * Stores off-site backups in an S3-compatible bucket. Requests are signed with aws4fetch and sent with Node's HTTP client,
 * because `fetch` copies bodies and has no timeout for stalled connections.
 */
import { createHash, getFips } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { setImmediate } from 'node:timers/promises'
import { AwsV4Signer } from 'aws4fetch'
import { backoffMs } from '../../../base/backoff.js'
import type { Clock } from '../../../base/clock.js'
import { codeOf } from '../../../base/errors.js'
import { sendOutgoing } from '../../../base/net/outgoing-request.js'
import { pause } from '../../../base/pause.js'
import { systemRandom } from '../../../base/system.js'
import { providerMessage } from '../../../base/text/provider-message.js'
import { sumBy } from '../../../base/values/sum.js'
import type { S3Access } from '../../../model/data/off-site.js'
import { targetOutage } from './outages.js'
import type { S3Error, S3Response } from './s3-responses.js'
import { type ObjectStore, objectBytesMax, type StoredObject, targetFault, throwIfAborted } from './target.js'

export interface Bucket extends S3Access {
  readonly url: string
  readonly bucket: string
  /** Empty, or ends with a slash. */
  readonly prefix: string
}

interface Request {
  readonly method: 'GET' | 'PUT' | 'DELETE'
  /** Escaped, and relative to the bucket. */
  readonly path: string
  readonly parts?: readonly Uint8Array[]
  readonly digest?: string | undefined
  readonly into?: Buffer | undefined
  readonly signal: AbortSignal | undefined
}

/** The pauses between the attempts add up to about 40 s, which outlasts a server's restart. A stall is a time without any byte. */
const defaultLimits = { attempts: 10, firstMs: 200, maxMs: 15_000, stallMs: 30_000 }
/** The attempts allowed for an endpoint that has never responded, which is probably mistyped. */
const firstAttempts = 3
/** The regional endpoints of Alibaba OSS and Tencent COS reject a bucket in the path. */
const virtualHostsOnly = /^https?:\/\/(?:(?:s3\.)?oss-[-\w]+\.aliyuncs|cos\.[-\w]+\.myqcloud)\.com\/*$/

export function s3Target(bucketLocation: Bucket, clock: Clock, limits = defaultLimits): ObjectStore {
  const { url, bucket, prefix, endpoint, accessKeyId = '', secretAccessKey = '', sessionToken } = bucketLocation
  // Viewers and webhooks see the errors of a schedule, and must not learn where the backups are.
  const location = [url, bucket, prefix.slice(0, -1), encodeURI(prefix.slice(0, -1)), endpoint && new URL(endpoint).hostname]
  const secrets = [accessKeyId, secretAccessKey, sessionToken, ...location]
  /** Updated from the server's responses. */
  const known = { region: bucketLocation.region ?? 'us-east-1', skewMs: 0, hasResponded: false }

  async function send({ method, path, parts = [], digest, into, signal }: Request): Promise<S3Response> {
    const { region, skewMs } = known
    const signed = await new AwsV4Signer({
      ...{ method, service: 's3', region, accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) },
      url: `${bucketUrl(bucket, region, endpoint)}/${path}`,
      headers: digest ? { 'content-md5': digest } : {},
      datetime: new Date(clock.wallMs() + skewMs).toISOString().replace(/[-:]|\.\d+/g, ''),
    }).sign()
    const length = method === 'PUT' && { 'content-length': sumBy(parts, (part) => part.length) }
    const headers = { ...Object.fromEntries(signed.headers), ...length }
    return await readResponse(
      await sendOutgoing(signed.url, { method, headers, body: parts, stallMs: limits.stallMs, signal }),
      into,
    )
  }

  /**
   * Corrects the region or the clock skew from an error response. Returns true if the request should be sent again. Concurrent
   * requests all receive the same correction.
   */
  function learnFrom({ headers }: S3Response, error: S3Error, askedRegion: string, attempt: number): boolean {
    const redirectedTo = /\bs3[.-]([a-z]{2}(?:-[a-z]+)+-\d+)\.amazonaws\./.exec(headers.location ?? '')?.[1]
    const region = String(headers['x-amz-bucket-region'] ?? redirectedTo ?? error.region)
    const serverMs = Date.parse(error.serverTime || (headers.date ?? ''))
    if (error.code === 'RequestTimeTooSkewed' && serverMs > 0) known.skewMs = serverMs - clock.wallMs()
    else if (/^[-\w]{1,64}$/.test(region) && region !== askedRegion) known.region = region
    else return false
    return attempt < 4
  }

  /** Resolves with undefined for a missing key. `read` returns undefined for a body that is cut off. */
  async function sendRequest<T>(request: Request, read: (body: Buffer) => T | undefined): Promise<T | undefined> {
    for (let attempt = 1; ; attempt++) {
      const { region } = known
      const response = await send(request).catch((cause: unknown) => ({ cause }))
      throwIfAborted(request.signal)
      let reason = 'the server has sent an incomplete list; check that AWS_ENDPOINT_URL names an S3 server'
      if ('cause' in response) {
        reason = `the connection to the server has failed (${String(codeOf(response.cause))}); check the network and AWS_ENDPOINT_URL`
        if (!known.hasResponded && attempt >= firstAttempts) throw targetFault(url, reason, response.cause)
      } else {
        known.hasResponded = true
        const value = response.status < 300 ? read(response.body) : undefined
        if (value !== undefined) return value
        const { describeS3Error, isTransientS3Error, parseS3Error } = await loadResponses()
        const error = parseS3Error(response.body)
        const { code } = error
        if (response.status === 404 && code === 'NoSuchKey' && request.method !== 'PUT') return undefined
        if (response.status >= 300) reason = describeS3Error(response.status, code, providerMessage(error.message, secrets))
        const isFinal = response.status >= 300 && !isTransientS3Error(response.status, error)
        // For up to a day, other regions respond to a new bucket with 307 instead of 301.
        if ((isFinal || response.status === 307) && learnFrom(response, error, region, attempt)) continue
        if (isFinal) throw targetFault(url, reason)
      }
      if (attempt >= limits.attempts) throw targetOutage(url, `after ${attempt} attempts, ${reason}`)
      await pause(clock, backoffMs(attempt - 1, limits, systemRandom), request.signal)
    }
  }

  /**
   * Some servers report an empty folder as NoSuchKey. If the whole bucket is reported so too, the server has taken the bucket's
   * name for a key. Cloudflare's dashboard shows an endpoint that causes this.
   */
  async function rejectBucketInEndpoint(signal: AbortSignal | undefined): Promise<void> {
    if (endpoint === undefined) return
    const { hostname, pathname } = new URL(endpoint)
    if (!pathname.split('/').includes(bucket) && !hostname.startsWith(`${bucket}.`)) return
    // A key may be limited to its prefix, so a rejection proves nothing.
    const top = await sendRequest({ method: 'GET', path: '?list-type=2&max-keys=1', signal }, () => true).catch(() => true)
    if (top === undefined)
      throw targetFault(url, "the server cannot list the bucket; remove the bucket's name from AWS_ENDPOINT_URL")
  }

  const pathOf = (key: string): string => (prefix + key).split('/').map(escaped).join('/')
  return {
    url,
    async put(key, parts, signal) {
      await sendRequest({ method: 'PUT', path: pathOf(key), parts, digest: await md5Of(parts), signal }, () => true)
    },
    get: (key, signal, into) => sendRequest({ method: 'GET', path: pathOf(key), into, signal }, (body) => body),
    delete: async (key, signal) => void (await sendRequest({ method: 'DELETE', path: pathOf(key), signal }, () => true)),
    async list(folder, signal) {
      const { parseListPage } = await loadResponses()
      const [found, tokens] = [[] as StoredObject[], new Set<string>()]
      for (let token: string | undefined = ''; token !== undefined;) {
        if (tokens.has(token)) throw targetFault(url, 'the server repeats a page of its list; check its log')
        tokens.add(token)
        const path: string = `?list-type=2&prefix=${escaped(prefix + folder)}${token && `&continuation-token=${escaped(token)}`}`
        const page: ReturnType<typeof parseListPage> = await sendRequest({ method: 'GET', path, signal }, parseListPage)
        if (page === undefined) await rejectBucketInEndpoint(signal)
        for (const each of page?.objects ?? []) found.push({ ...each, key: each.key.slice(prefix.length) })
        token = page?.next
      }
      return found
    },
  }
}

/** Lets the server reject an upload that was damaged on its way. Object Lock requires it. Node has no MD5 in FIPS mode. */
async function md5Of(parts: readonly Uint8Array[]): Promise<string | undefined> {
  if (getFips()) return undefined
  const hash = createHash('md5')
  for (const part of parts) {
    hash.update(part)
    await setImmediate() // a whole object would block the event loop for about 30 ms
  }
  return hash.digest('base64')
}

/** Amazon's certificate covers a bucket in the host name only if the bucket's name has no dot. */
export function bucketUrl(bucket: string, region: string, endpoint: string | undefined): string {
  if (endpoint !== undefined && virtualHostsOnly.test(endpoint)) return new URL(endpoint).origin.replace('//', `//${bucket}.`)
  if (endpoint !== undefined) return `${endpoint.replace(/\/+$/, '')}/${bucket}`
  const host = `s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`
  return /^[-a-z0-9]+$/.test(bucket) ? `https://${bucket}.${host}` : `https://${host}/${bucket}`
}

/** Percent-encodes text in the same way as AWS Signature Version 4. */
function escaped(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)
}

/** A body that is too large reads as empty, and so fails its check. */
async function readResponse(response: IncomingMessage, into: Buffer | undefined): Promise<S3Response> {
  const chunks = [] as Buffer[]
  const { statusCode: status = 0, headers } = response
  let sizeBytes = 0
  for await (const chunk of response as AsyncIterable<Buffer>) {
    sizeBytes += chunk.length
    if (sizeBytes > (into?.length ?? objectBytesMax)) return { status, headers, body: Buffer.alloc(0) }
    if (into === undefined) chunks.push(chunk)
    else into.set(chunk, sizeBytes - chunk.length)
  }
  return { status, headers, body: into?.subarray(0, sizeBytes) ?? Buffer.concat(chunks) }
}

/** Every manager loads this file, but few need an XML parser. */
function loadResponses() {
  return import('./s3-responses.js')
}
