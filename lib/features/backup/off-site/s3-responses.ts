/** Reads the lists and errors of S3. Source: Amazon S3 API Reference, "ListObjectsV2" and "Error responses". Pure. */
import type { IncomingHttpHeaders } from 'node:http'
import { XMLParser } from 'fast-xml-parser'
import { type StoredObject, targetFullMessage } from './target.js'

export interface S3Response {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

/** Every value stays text, with its spaces. Only with `htmlEntities` does the parser decode numeric references such as `&#34;`. */
const parser = new XMLParser({ parseTagValue: false, trimValues: false, htmlEntities: true })
const fullCodes = /Quota|StorageFull|InsufficientStorage|cap_exceeded/i
const hints: readonly (readonly [codes: RegExp, hint: string])[] = [
  [fullCodes, targetFullMessage],
  [/NoSuchBucket/, 'the bucket does not exist; create it, or correct the URL'],
  [/InvalidAccessKeyId|SignatureDoesNotMatch/, 'the key is wrong; check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY'],
  [/Token/, 'the session token is wrong or has expired; a schedule needs a long-term access key'],
  [/RequestTimeTooSkewed/, "this machine's clock differs from the server's; set it"],
  [/Redirect|AuthorizationHeaderMalformed|^30/, 'the bucket is elsewhere; check AWS_REGION and AWS_ENDPOINT_URL'],
  [/InvalidObjectState/, 'the backup is in an archive class; restore its objects there first'],
  [/^40[13]/, 'access is denied; check the key, and that it may list, get, put and delete there'],
  [/^404/, 'the bucket was not found; check the URL and AWS_ENDPOINT_URL'],
  [/^5|^429/, 'the server is busy or failing; check its status'],
]

/** The details of an error response. One that the response lacks is empty. */
export interface S3Error {
  readonly code: string
  readonly message: string
  readonly region: string
  readonly serverTime: string
}

export function parseS3Error(body: Buffer): S3Error {
  // Not validated: a provider may leave an `&` unescaped in its message, and the code still decides what happens next.
  const xml = parseXml(body, { validates: false })
  const error = childOf(childOf(xml, 'ErrorResponse') ?? xml, 'Error')
  return {
    code: /^\w{1,64}$/.exec(textIn(error, 'Code'))?.[0] ?? '',
    message: textIn(error, 'Message'),
    region: textIn(error, 'Region'),
    serverTime: textIn(error, 'ServerTime'),
  }
}

/**
 * Parses one page of a listing, or returns undefined if it is malformed. S3 may send broken XML with status 200, and a truncated
 * list would hide backups.
 */
export function parseListPage(body: Buffer): { readonly objects: readonly StoredObject[]; readonly next?: string } | undefined {
  const xml = childOf(parseXml(body, { validates: true }), 'ListBucketResult')
  if (xml === undefined) return undefined
  const objects = [childOf(xml, 'Contents') ?? []].flat().map((each) => ({
    key: textIn(each, 'Key'),
    sizeBytes: Number(textIn(each, 'Size')),
    modifiedAtMs: Date.parse(textIn(each, 'LastModified')),
  }))
  const isValid = objects.every(({ sizeBytes, modifiedAtMs }) => Number.isSafeInteger(sizeBytes + modifiedAtMs))
  if (!isValid) return undefined
  if (textIn(xml, 'IsTruncated') !== 'true') return { objects }
  const next = textIn(xml, 'NextContinuationToken').toWellFormed()
  return next === '' ? undefined : { objects, next }
}

/** True if the same request may succeed later. A new bucket responds with 307 until its name has propagated. */
export function isTransientS3Error(status: number, { code, message }: Pick<S3Error, 'code' | 'message'>): boolean {
  if (fullCodes.test(code)) return false
  // Proxies have statuses of their own, such as Cloudflare's 520 to 530.
  if (status >= 500) return ![501, 505, 507].includes(status)
  // An upload that was cut short is InvalidRequest to Backblaze B2, and ClientDisconnect to Cloudflare R2.
  if (code === 'InvalidRequest') return /body was too small/i.test(message)
  return (
    [307, 408, 429].includes(status) ||
    /^(?:RequestTimeout|OperationAborted|IncompleteBody|BadDigest|ClientDisconnect)$/.test(code)
  )
}

/** @param explanation The server's own message, without credentials and without the bucket's name. */
export function describeS3Error(status: number, code: string, explanation: string): string {
  const summary = `${status} ${code}`.trim()
  const byCode = status === 507 ? targetFullMessage : hints.find(([codes]) => codes.test(summary))?.[1]
  // Backblaze B2 reports a cap as AccessDenied, and only its message tells the two apart.
  const hint = /\bcap exceeded/i.test(explanation) ? 'the account has reached a cap; raise it under Caps & Alerts' : byCode
  return `${hint ?? "the server has refused the request; see the server's log"} (${summary}${explanation && `: ${explanation}`})`
}

/** Undefined if the body cannot be parsed, such as a proxy's error page or a response that was cut off. */
function parseXml(body: Buffer, { validates }: { readonly validates: boolean }): unknown {
  try {
    return parser.parse(body.toString().trimStart(), validates)
  } catch {
    return undefined
  }
}

/** An array if the element has several children of that name. */
function childOf(element: unknown, name: string): unknown {
  return (element as Readonly<Record<string, unknown>> | undefined)?.[name]
}

function textIn(element: unknown, name: string): string {
  const text = childOf(element, name)
  return typeof text === 'string' ? text : ''
}
