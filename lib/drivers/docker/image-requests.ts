/** The engine's requests about images. Credentials travel in headers only, never in a URL that the engine might log. */

import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import type Dockerode from 'dockerode'
import { abortable } from '../../base/abort.js'
import { messageOf } from '../../base/errors.js'
import { type Credentials, dockerHub } from '../../model/image.js'

export interface EngineRequest {
  readonly method?: 'POST' | 'DELETE'
  readonly query?: Readonly<Record<string, string | boolean | undefined>>
  readonly headers?: Readonly<Record<string, string>>
  readonly file?: Readable
  readonly signal: AbortSignal
}

/** One line of the engine's answer to a pull, push or build. */
export interface EngineEvent {
  readonly id?: string
  readonly status?: string
  readonly stream?: string
  readonly error?: string
  readonly progressDetail?: { readonly current?: number; readonly total?: number }
}

/** Unlike most of dockerode's own methods for images and volumes, this request can be aborted. */
export function ask<T>(docker: Dockerode, path: string, request: EngineRequest & { readonly isStream?: true }): Promise<T> {
  const { method = 'GET', query = {}, signal: abortSignal, ...rest } = request
  const search = new URLSearchParams()
  for (const [name, value] of Object.entries(query)) if (value !== undefined) search.set(name, String(value))
  // docker-modem cuts the last character from a path that has a query.
  const target = search.size === 0 ? path : `${path}?${search.toString()}&`
  const answered = new Promise<T>((resolve, reject) => {
    const options = { ...rest, path: target, method, abortSignal, statusCodes: { 200: true, 201: true, 204: true } }
    docker.modem.dial(options, (error, answer) => (error ? reject(error) : resolve(answer as T)))
  })
  // docker-modem never calls back if a response breaks off.
  return abortable(answered, abortSignal, 'a request to the engine')
}

/** Throws the failures that the engine reports inside a successful response. */
export async function* eventsOf(docker: Dockerode, path: string, request: EngineRequest): AsyncGenerator<EngineEvent> {
  const input = await ask<Readable>(docker, path, { ...request, method: 'POST', isStream: true })
  try {
    for await (const line of createInterface({ input })) {
      if (line.trim() === '') continue
      const event = JSON.parse(line) as EngineEvent
      if (event.error !== undefined) throw new Error(event.error)
      yield event
    }
  } finally {
    input.destroy()
  }
}

export function inspectImage(
  docker: Dockerode,
  image: string,
  signal: AbortSignal,
): Promise<Dockerode.ImageInspectInfo | undefined> {
  return ask<Dockerode.ImageInspectInfo>(docker, `/images/${image}/json`, { signal }).catch(unlessMissing)
}

/** A handler for `catch` that swallows only the engine's 404. */
export function unlessMissing(error: unknown): undefined {
  if ((error as { readonly statusCode?: number }).statusCode !== 404) throw error
}

export function authHeader(registry: string, credentials: Credentials | undefined): Record<string, string> {
  return { 'X-Registry-Auth': encoded(credentials === undefined ? {} : { ...credentials, serveraddress: serverOf(registry) }) }
}

export function loginsHeader(logins: Readonly<Record<string, Credentials>>): Record<string, string> {
  const byServer = Object.entries(logins).map(([registry, credentials]) => [serverOf(registry), credentials] as const)
  return { 'X-Registry-Config': encoded(Object.fromEntries(byServer)) }
}

function serverOf(registry: string): string {
  return registry === dockerHub ? 'https://index.docker.io/v1/' : registry
}

/** The engine expects the URL alphabet with padding, which Node's `base64url` omits. */
function encoded(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString('base64').replaceAll('+', '-').replaceAll('/', '_')
}

const failureForms = [
  ['platform', /no match(?:ing manifest)? for|cannot be used on this platform|does not match the specified platform/i],
  ['disk', /no space left on device/i],
  ['unreachable', /dial tcp|timeout|TLS handshake|x509:|HTTP response to HTTPS/i],
  ['denied', /unauthorized|access denied|denied:|no basic auth|authentication required|forbidden/i],
  ['missing', /manifest unknown|not found|name unknown/i],
] as const

/** Classifies a failure by its text, because the engine reports most failures of a registry with status 500. */
export function failureOf(error: unknown): { readonly type: (typeof failureForms)[number][0] | 'other'; readonly why: string } {
  const why = messageOf(error)
    .replace(/^\(HTTP code \d+\) \w+ - /, '')
    .replace(/\s+/g, ' ')
    .trim()
  return { type: failureForms.find(([, form]) => form.test(why))?.[0] ?? 'other', why }
}
