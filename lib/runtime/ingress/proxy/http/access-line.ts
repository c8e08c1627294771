/**
 * Formats one HTTP request as a line of JSON for the access log. The query, cookies and all headers but `User-Agent` are omitted,
 * because they may hold credentials.
 */
import type { RequestContext } from './request-context.js'

/** Longer texts are cut, so that a client cannot push other lines out of the log with a few requests. */
const textCharsMax = 512
const plain = /^[ !#-[\]-~]*$/

let latest = { atMs: 0, text: '' }

/**
 * One log record: `TIME STREAM JSON`. The stream is `stderr` if the request has a `cause`, which says why the proxy responded by
 * itself or aborted the response.
 */
export function accessRecord(request: RequestContext, atMs: number): string {
  const { id, client, method, target, status, durationMs, sentBytes, task, cause, grpcStatus, downstream } = request
  const agent = request.header('user-agent')
  if (latest.atMs !== atMs) latest = { atMs, text: new Date(atMs).toISOString() }
  // `join` makes one flat string. The pieces of a concatenation would stay alive until the batch is sent, and slow each collection.
  return [
    `${latest.text} ${cause === undefined ? 'stdout' : 'stderr'} {"status":${status},"method":"${method}","host":"${target.host}"`,
    `,"path":${quoted(target.path)},"ms":${Math.round(durationMs * 10) / 10},"bytes":${sentBytes},"client":"${client.address}"`,
    `,"scheme":"${client.scheme}","http":"${downstream.head.httpVersion}","id":"${id}"`,
    agent === undefined ? '' : `,"agent":${quoted(agent)}`,
    grpcStatus === undefined ? '' : `,"grpcStatus":${grpcStatus}`,
    cause === undefined ? '' : `,"cause":${quoted(cause)}`,
    task === undefined ? '}\n' : `,"task":"${task}"}\n`,
  ].join('')
}

/** A JSON string of printable ASCII, which can neither end a line nor steer a terminal. */
export function quoted(fullText: string): string {
  const text = fullText.length > textCharsMax ? `${fullText.slice(0, textCharsMax)}...` : fullText
  if (plain.test(text)) return `"${text}"`
  return JSON.stringify(text).replace(/[^ -~]/g, (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
