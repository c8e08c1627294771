/** An S3 server in memory, on loopback, with the faults that Amazon's documentation describes. It checks no signature. */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import type { S3Access } from '../../lib/index.js'

export interface S3RequestRecord {
  readonly method: string
  /** Empty for a listing. */
  readonly key: string
  readonly request: IncomingMessage
}

export class S3StandIn {
  readonly bucket = 'vault'
  readonly objects = new Map<string, { body: Buffer; at: Date }>()
  readonly seen: S3RequestRecord[] = []
  /** Injects a failure. It returns true if it has handled the request. */
  fault: ((seen: S3RequestRecord, response: ServerResponse) => boolean) | undefined
  region = 'us-east-1'
  accessKeyId = 'the-key-id'
  sessionToken: string | undefined
  /** How far the server's clock is ahead. */
  aheadMs = 0
  pageSize = 1_000
  availableBytes = Number.POSITIVE_INFINITY
  hasObjectLock = false
  #gate: ((seen: S3RequestRecord) => Promise<void> | undefined) | undefined
  readonly #server = createServer((request, response) => void this.#serve(request, response).catch(() => response.destroy()))

  static async start(t: { teardown(action: () => unknown): void }): Promise<S3StandIn> {
    const standIn = new S3StandIn()
    await once(standIn.#server.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => standIn.#server.close().closeAllConnections())
    return standIn
  }

  get s3(): S3Access {
    const endpoint = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
    return { accessKeyId: this.accessKeyId, secretAccessKey: 'the-secret-key', region: 'us-east-1', endpoint }
  }

  get env(): Record<string, string> {
    const { accessKeyId = '', secretAccessKey = '', endpoint = '' } = this.s3
    return { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_ENDPOINT_URL_S3: endpoint }
  }

  /** Pauses the next matching request. Resolves when it arrives, with a function that resumes it. */
  hold(matches: (seen: S3RequestRecord) => boolean): Promise<() => void> {
    return new Promise((arrived) => {
      this.#gate = (seen) => {
        if (!matches(seen)) return undefined
        this.#gate = undefined
        return new Promise<void>((release) => arrived(release))
      }
    })
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const { method = '', headers } = request
    const url = new URL(request.url ?? '', 'http://s3')
    const [, bucket, ...parts] = url.pathname.split('/').map(decodeURIComponent)
    const [seen, body] = [{ method, key: parts.join('/'), request }, await buffer(request)]
    const [{ key }, now] = [seen, new Date(Date.now() + this.aheadMs)]
    this.seen.push(seen)
    await this.#gate?.(seen)
    response.setHeader('date', now.toUTCString())
    if (this.fault?.(seen, response)) return
    const [, keyId, region] = /Credential=([^/]*)\/\d+\/([^/]*)/.exec(headers.authorization ?? '') ?? []
    const signedAtMs = Date.parse(String(headers['x-amz-date']).replace(/^(....)(..)(..T..)(..)/, '$1-$2-$3:$4:'))
    if (keyId !== this.s3.accessKeyId) return sendS3Error(response, 403, 'InvalidAccessKeyId')
    if (headers['x-amz-security-token'] !== this.sessionToken) return sendS3Error(response, 400, 'InvalidToken')
    if (region !== this.region)
      return sendS3Error(response, 400, 'AuthorizationHeaderMalformed', `<Region>${this.region}</Region>`)
    if (!(Math.abs(signedAtMs - now.getTime()) <= 900_000)) return sendS3Error(response, 403, 'RequestTimeTooSkewed')
    if (bucket !== this.bucket) return sendS3Error(response, 404, 'NoSuchBucket')
    if (Buffer.byteLength(key) > 1_024) return sendS3Error(response, 400, 'KeyTooLongError')
    if (key === '') return response.end(this.#page(url.searchParams))
    if (method === 'GET')
      return this.objects.has(key) ? response.end(this.objects.get(key)?.body) : sendS3Error(response, 404, 'NoSuchKey')
    if (method === 'DELETE') return response.writeHead(204).end(void this.objects.delete(key))
    if (headers['content-length'] === undefined) return sendS3Error(response, 411, 'MissingContentLength')
    if (this.hasObjectLock && headers['content-md5'] !== createHash('md5').update(body).digest('base64'))
      return sendS3Error(response, 400, 'InvalidRequest', '<Message>Content-MD5 HTTP header is required</Message>')
    if ([...this.objects.values()].reduce((sum, each) => sum + each.body.length, body.length) > this.availableBytes)
      return sendS3Error(response, 507, 'XMinioStorageFull')
    this.objects.set(key, { body, at: now })
    return response.end()
  }

  #page(query: URLSearchParams): string {
    const after = Buffer.from((query.get('continuation-token') ?? '').slice('+/=&'.length), 'base64').toString()
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(query.get('prefix') ?? '') && key > after).sort()
    const page = keys.slice(0, this.pageSize)
    const contents = page.map((key) => {
      const { body, at } = this.objects.get(key) ?? { body: [], at: new Date() }
      const escaped = key.replace(/[&<>"']/g, (char) => (char === '&' ? '&amp;' : `&#${char.charCodeAt(0)};`))
      return `<Contents><Key>${escaped}</Key><LastModified>${at.toISOString()}</LastModified><Size>${body.length}</Size></Contents>`
    })
    const token = `<NextContinuationToken>+/=&amp;${Buffer.from(page.at(-1) ?? '').toString('base64')}</NextContinuationToken>`
    const more = keys.length > page.length ? `<IsTruncated>true</IsTruncated>${token}` : '<IsTruncated>false</IsTruncated>'
    return `<?xml version="1.0" encoding="UTF-8"?>\n<ListBucketResult>${more}${contents.join('')}</ListBucketResult>`
  }
}

export function sendS3Error(response: ServerResponse, status: number, code: string, more = ''): true {
  response.writeHead(status, { 'content-type': 'application/xml' }).end(`<Error><Code>${code}</Code>${more}</Error>`)
  return true
}
