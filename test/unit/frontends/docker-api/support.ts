/**
 * Serves skein's Docker Engine API on a temporary socket, with a test client that validates responses against Docker's OpenAPI
 * definition if that file is available.
 */
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Test } from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { serveDockerApi } from '../../../../lib/frontends/docker-api/index.js'
import type { Cluster } from '../../../../lib/index.js'
import { freshDir } from '../../../support/cluster.js'
import { needsDefinition, responseViolations } from './schema.js'

export interface Reply {
  readonly status: number
  readonly headers: IncomingMessage['headers']
  /** Parsed if it is JSON. */
  // biome-ignore lint/suspicious/noExplicitAny: tests reach deep into answers that the definition has checked
  readonly body: any
}

export interface TestApi {
  readonly path: string
  /** For DOCKER_HOST. */
  readonly host: string
  /**
   * Takes a line such as `GET /nodes`. A string body is sent as it is, and any other as JSON.
   * @throws if the response violates Docker's definition
   */
  request(line: string, body?: unknown, headers?: Readonly<Record<string, string>>): Promise<Reply>
  /** Resolves as soon as the headers arrive, and leaves the body unread. */
  open(line: string, body?: unknown, headers?: Readonly<Record<string, string>>): Promise<IncomingMessage>
}

/** The server stops after the test. It gives tasks no addresses, because those change the firewall of the host. */
export async function startApi(t: Test, cluster: Cluster): Promise<TestApi> {
  const path = join(freshDir(t), 'docker.sock')
  const api = await serveDockerApi(cluster, { path, node: null, logger: silentLogger })
  t.teardown(() => api.stop())
  return apiAt(t, path)
}

export function requestsTo(socketPath: string): TestApi['open'] {
  return async (line, body, headers) => {
    const [method, path] = line.split(' ')
    const sent = request({ socketPath, method, path, agent: false, headers: { 'content-type': 'application/json', ...headers } })
    sent.end(typeof body === 'string' ? body : JSON.stringify(body))
    const [response] = await once(sent, 'response')
    sent.on('error', () => undefined) // the server may end a stream, or refuse a body that is still being sent
    return response
  }
}

export function apiAt(t: Test, socketPath: string): TestApi {
  if (needsDefinition.skip) t.pass("the responses follow Docker's definition", needsDefinition)
  const open = requestsTo(socketPath)
  const request: TestApi['request'] = async (line, sent, input) => {
    const response = await open(line, sent, input)
    const { statusCode: status = 0, headers } = response
    const responseText = await text(response)
    const isJson = headers['content-type'] === 'application/json' && responseText !== ''
    const body: unknown = isJson ? JSON.parse(responseText) : responseText
    const [method = '', url = ''] = line.split(' ')
    const found = needsDefinition.skip ? [] : responseViolations(method, url, status, isJson ? body : undefined)
    if (found.length > 0) throw new Error(`${line} departs from Docker's definition: ${[...new Set(found)].join('; ')}`)
    return { status, headers, body }
  }
  return { path: socketPath, host: `unix://${socketPath}`, request, open }
}

/** Encodes Docker's `filters` query parameter, with a list of values for each key. */
export function filtered(filters: Readonly<Record<string, readonly string[]>>): string {
  return `filters=${encodeURIComponent(JSON.stringify(filters))}`
}
