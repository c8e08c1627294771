/**
 * Helpers for the Docker engine's image API: progress streams, registry authentication and error classification. Credentials are
 * sent in headers only, never in a URL that the engine might log.
 */

import { createInterface } from 'node:readline'
import { addAbortSignal } from 'node:stream'
import type Dockerode from 'dockerode'
import { messageOf } from '../../../../base/errors.js'
import { withoutSecrets } from '../../../../base/text/provider-message.js'
import { type Credentials, dockerHub, tokenUser } from '../../../../model/data/image.js'
import { type Engine, type EngineRequest, type EngineSetup, ignoreStatuses } from '../engine.js'
import { pushingMarkerTag } from './image-marks.js'

/** One line of the engine's response to a pull, push or build. */
export interface EngineEvent {
  readonly id?: string
  readonly status?: string
  readonly stream?: string
  /** Deprecated for `errorDetail` since API 1.48. */
  readonly error?: string
  readonly errorDetail?: { readonly message?: string }
  /** BuildKit's progress in base64, or the id of a built stage. */
  readonly aux?: string | { readonly ID?: string }
  readonly progressDetail?: { readonly current?: number; readonly total?: number; readonly units?: string }
}

/** The engine responds to a build request only when it has received the whole context. */
const openWithinMs = 3_600_000

/**
 * Sends a POST request and yields its progress events. Throws the failures that the engine reports inside a successful response.
 */
export async function* eventsOf(
  engine: Engine,
  path: string,
  request: EngineRequest & { readonly signal: AbortSignal },
): AsyncGenerator<EngineEvent> {
  const input = addAbortSignal(request.signal, await engine.stream('POST', path, { ...request, timeoutMs: openWithinMs }))
  try {
    for await (const line of createInterface({ input })) {
      if (line.trim() === '') continue
      const event = JSON.parse(line) as EngineEvent
      const failure = event.errorDetail?.message ?? event.error
      if (failure !== undefined) throw new Error(failure)
      yield event
    }
  } finally {
    // A late error of the abandoned response is of no interest.
    input.on('error', () => undefined).destroy()
  }
}

/** Resolves with undefined if the image is absent, or has this name only temporarily while a namespace pushes it. */
export async function inspectImage(
  engine: Engine,
  image: string,
  signal: AbortSignal,
): Promise<Dockerode.ImageInspectInfo | undefined> {
  const found = await engine.read<Dockerode.ImageInspectInfo>(`/images/${image}/json`, { signal }).catch(ignoreStatuses(404))
  return found?.RepoTags?.includes(pushingMarkerTag(image)) ? undefined : found
}

export async function hasContainerdStore(engine: Engine, signal: AbortSignal): Promise<boolean> {
  const { DriverStatus } = await engine.read<EngineSetup>('/info', { signal })
  return (DriverStatus ?? []).some(([, value]) => value === 'io.containerd.snapshotter.v1')
}

export async function tagImage(engine: Engine, id: string, reference: string, signal: AbortSignal): Promise<void> {
  const [repo, tag] = reference.split(':')
  await engine.call('POST', `/images/${id}/tag`, { query: { repo, tag }, signal })
}

export function authHeader(registry: string, credentials: Credentials | undefined): Record<string, string> {
  return {
    'X-Registry-Auth': encoded(credentials === undefined ? {} : { ...authOf(credentials), serveraddress: serverOf(registry) }),
  }
}

export function loginsHeader(logins: Readonly<Record<string, Credentials>>): Record<string, string> {
  const byServer = Object.entries(logins).map(([registry, credentials]) => [serverOf(registry), authOf(credentials)] as const)
  return { 'X-Registry-Config': encoded(Object.fromEntries(byServer)) }
}

function authOf(credentials: Credentials): object {
  return credentials.username === tokenUser ? { identitytoken: credentials.password } : credentials
}

export function serverOf(registry: string): string {
  return registry === dockerHub ? 'https://index.docker.io/v1/' : registry
}

/** The engine expects the URL alphabet with padding, which Node's `base64url` omits. */
function encoded(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString('base64').replaceAll('+', '-').replaceAll('/', '_')
}

const failurePatterns = [
  ['platform', /no match(?:ing manifest)? for|cannot be used on this platform|does not match the specified platform/i],
  ['disk', /no space left on device/i],
  [
    'unreachable',
    /dial tcp|timeout|TLS handshake|x509:|HTTP response to HTTPS|too ?many ?requests|rate limit|status:? (?:429|5\d\d)\b/i,
  ],
  [
    'denied',
    /unauthorized|access denied|denied:|from registry: .*(?:denied|token has expired)|no basic auth|authentication required|forbidden/i,
  ],
  ['missing', /manifest unknown|not found|name unknown/i],
] as const

/** Classifies a failure by its text, because the engine reports most failures of a registry with status 500. */
export function failureOf(
  error: unknown,
  login?: Credentials,
): { readonly type: (typeof failurePatterns)[number][0] | 'other'; readonly why: string } {
  const reason = messageOf(error).replace(/\s+/g, ' ').trim()
  return {
    type: failurePatterns.find(([, form]) => form.test(reason))?.[0] ?? 'other',
    why: login ? withoutLogin(reason, login) : reason,
  }
}

function withoutLogin(text: string, { username, password }: Credentials): string {
  return withoutSecrets(text, [password, Buffer.from(`${username}:${password}`).toString('base64')])
}
