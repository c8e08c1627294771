/** Compresses responses. zlib works on the thread pool, and each piece is flushed so that a streamed response does not wait. */
import { constants, createBrotliCompress, createGzip } from 'node:zlib'
import type { Compression, RouteOptions } from '../../../../../model/traffic/route-options.js'
import { headerOf, type PendingResponse, type RouteStep, setHeader } from '../request-context.js'
import { addVary, valuesOf } from './headers.js'

/** Brotli's defaults suit files that are compressed once. These cost about as much time and memory as gzip. */
const brotli = { [constants.BROTLI_PARAM_QUALITY]: 4, [constants.BROTLI_PARAM_LGWIN]: 18 }
const encoders = {
  br: () => createBrotliCompress({ flush: constants.BROTLI_OPERATION_FLUSH, params: brotli }),
  gzip: () => createGzip({ flush: constants.Z_SYNC_FLUSH }),
}
const compressible = /^(?:text\/|font\/[ot]tf$)|[/+](?:json|xml|wasm|yaml|x-ndjson|(?:x-)?javascript)$/
/** Their clients read the messages one by one, and often cannot decode a content coding. */
const streams = /^(?:text\/event-stream|application\/grpc)/
/** These describe the bytes before compression. */
const outdated = ['Content-Length', 'Accept-Ranges', 'Content-MD5', 'Digest', 'Content-Digest', 'Repr-Digest']

export function compress({ compress: options }: RouteOptions): RouteStep | undefined {
  if (!options) return undefined
  const settings = options === true ? {} : options
  return (request) =>
    request.onResponse((response) => {
      if (!isWorthwhile(response, settings)) return
      const { headers } = response
      addVary(headers, 'Accept-Encoding')
      const coding = chooseCoding(request.header('accept-encoding'))
      if (coding === undefined || request.method === 'HEAD') return
      for (const name of outdated) setHeader(headers, name, undefined)
      // A strong tag promises the same bytes, and would let a client resume with a range of the plain bytes (RFC 9110 §8.8.1).
      const tag = headerOf(headers, 'etag')
      if (tag?.startsWith('"')) setHeader(headers, 'ETag', `W/${tag}`)
      headers.push('Content-Encoding', coding)
      response.through = encoders[coding]()
    })
}

/** `task` is undefined for a response from the proxy itself, which is never compressed. */
function isWorthwhile({ status, headers, task }: PendingResponse, { minBytes = 1024, types, exceptTypes }: Compression): boolean {
  if (task === undefined || status < 200 || [204, 205, 206, 304].includes(status)) return false
  if ((headerOf(headers, 'content-encoding') ?? headerOf(headers, 'content-range')) !== undefined) return false
  if (Number(headerOf(headers, 'content-length')) < minBytes) return false
  if (valuesOf(headers, 'cache-control').some((value) => /\bno-transform\b/i.test(value))) return false
  const type = (headerOf(headers, 'content-type')?.split(';')[0] ?? '').trim().toLowerCase()
  const isType = (each: string): boolean => each.toLowerCase() === type
  return !streams.test(type) && !exceptTypes?.some(isType) && (types?.some(isType) ?? compressible.test(type))
}

/** The coding with the highest weight, and brotli among equals (RFC 9110 §12.5.3). */
export function chooseCoding(accepted = ''): keyof typeof encoders | undefined {
  const weights = new Map(
    accepted.split(',').map((item) => {
      const [name = '', weight = 'q=1'] = item.split(';').map((part) => part.trim().toLowerCase())
      return [name, Number(weight.slice('q='.length)) || 0]
    }),
  )
  const [br, gzip] = [weights.get('br') ?? 0, weights.get('gzip') ?? weights.get('*') ?? 0]
  return Math.max(br, gzip) <= 0 ? undefined : br >= gzip ? 'br' : 'gzip'
}
