/**
 * A load generator that the server tests run as a process. It requests site.test from three servers in turn until its stdin
 * closes, and then prints all results as JSON.
 */
import { get } from 'node:http'
import { text } from 'node:stream/consumers'

export interface Visit {
  readonly server: number
  readonly atMs: number
  /** The HTTP status, or the error's message. */
  readonly outcome: number | string
}

function visit(server: number): Promise<Visit> {
  const atMs = Date.now()
  const options = { agent: false, headers: { host: 'site.test' }, signal: AbortSignal.timeout(20_000) }
  return new Promise((resolve) => {
    const failed = ({ message }: Error): void => resolve({ server, atMs, outcome: message })
    get(`http://10.77.0.${server}/`, options, (response) => {
      text(response).then(() => resolve({ server, atMs, outcome: response.statusCode ?? 0 }), failed)
    }).on('error', failed)
  })
}

const visits: Promise<Visit>[] = []
const timer = setInterval(() => visits.push(visit((visits.length % 3) + 1)), 50)
await text(process.stdin)
clearInterval(timer)
console.log(JSON.stringify(await Promise.all(visits)))
