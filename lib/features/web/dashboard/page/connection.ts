/**
 * The browser's client for the dashboard API: sign-in, reads, actions and newline-delimited JSON streams. The session token is
 * kept in web storage, which no other origin can read.
 */
import { type DashboardAction, heartbeatMs, pageHeader, type ReadResponses, type SessionResponse } from '../protocol.js'

export class UnauthorizedError extends Error {}
/** The server wants to check the visitor again. Open the stream anew. */
export class ExpiredStreamError extends Error {}

/** The page is part of an app, whose login admits the visitor. The web storage and the Authorization header are then the app's. */
export const isMounted = document.documentElement.hasAttribute('data-mounted')

interface Reader<T> {
  opened?(): void
  received(items: T[]): void
  lost(error: Error): void
  paused?(): void
}

const reconnectMs = 1_000
/** The longer delay before reconnecting, after the cluster has rejected the stream. */
const rejectedMs = 5_000
/** The pause after each batch, so that a flood of lines leaves time for input. */
const batchMs = 50

class RejectedError extends Error {}
/** The request may have arrived all the same. */
class NoResponseError extends Error {}

/** `fetch` and its streams fail with a TypeError, which each browser words differently. */
function explainNetworkError(error: unknown): never {
  throw error instanceof TypeError ? new NoResponseError('the dashboard’s server is not responding') : error
}

/** Each tab keeps its own session. A new tab continues the most recent one. */
export function sessionToken(): string {
  return sessionStorage.getItem('token') ?? localStorage.getItem('token') ?? ''
}

export async function fetchSession(): Promise<SessionResponse> {
  return await (await request('session', {})).json()
}

/** @param secret The key of a link, or an access key. */
export async function signIn(secret: string): Promise<void> {
  const { token } = await (await request('session', { method: 'POST' }, secret)).json()
  for (const storage of [sessionStorage, localStorage]) storage.setItem('token', token)
}

export async function signOut(): Promise<void> {
  await request('session', { method: 'DELETE' }).finally(() => {
    for (const storage of [sessionStorage, localStorage]) storage.removeItem('token')
  })
}

export async function sendAction(action: DashboardAction): Promise<void> {
  await request('action', { method: 'POST', body: JSON.stringify(action) }).catch((error: unknown) => {
    throw error instanceof NoResponseError
      ? new Error('The server did not respond. The change may still have taken effect.')
      : error
  })
}

export async function fetchApi<Name extends keyof ReadResponses>(
  name: Name,
  path: string,
  signal: AbortSignal,
): Promise<ReadResponses[Name]> {
  return await (await request(`${name}/${path}`, { signal })).json()
}

/**
 * Reads a stream, and reconnects until the returned function is called. A hidden tab holds no stream, because a browser opens
 * only six connections to a server.
 */
export function subscribe<T>(path: string, reader: Reader<T>): () => void {
  let stop = new AbortController()
  const connect = async (signal: AbortSignal): Promise<void> => {
    try {
      // The server paces its tables, and a pause after each would delay the first page.
      await readStream(path, reader, signal, 0)
      throw new Error('the connection was closed')
    } catch (error) {
      if (signal.aborted) return
      if (error instanceof ExpiredStreamError) return void connect(signal)
      reader.lost(error as Error)
      if (!(error instanceof UnauthorizedError))
        setTimeout(() => void connect(signal), error instanceof RejectedError ? rejectedMs : reconnectMs)
    }
  }
  const restart = (): void => {
    stop.abort()
    stop = new AbortController()
    if (document.hidden) reader.paused?.()
    else void connect(stop.signal)
  }
  restart()
  document.addEventListener('visibilitychange', restart)
  return () => {
    document.removeEventListener('visibilitychange', restart)
    stop.abort()
  }
}

/** Reads a stream once, to its end. */
export async function readStream<T>(
  path: string,
  reader: Pick<Reader<T>, 'opened' | 'received'>,
  signal: AbortSignal,
  pauseMs = batchMs,
): Promise<void> {
  const unresponsive = new AbortController()
  const { body } = await request(path, { signal: AbortSignal.any([signal, unresponsive.signal]) })
  const chunks = body!.pipeThrough(new TextDecoderStream()).getReader()
  reader.opened?.()
  for (let rest = ''; ;) {
    const silence = setTimeout(() => unresponsive.abort(new Error('the connection is unresponsive')), 3 * heartbeatMs)
    const { value } = await chunks
      .read()
      .catch(explainNetworkError)
      .finally(() => clearTimeout(silence))
    signal.throwIfAborted()
    if (value === undefined) return
    const lines = value.split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop() ?? ''
    const items = lines.filter((line) => line !== '').map((line) => JSON.parse(line))
    const { error, isExpired }: { error?: string; isExpired?: true } = items.at(-1) ?? {}
    if (error !== undefined || isExpired) items.pop()
    if (items.length > 0) reader.received(items)
    if (isExpired) throw new ExpiredStreamError('the stream has expired')
    if (error !== undefined) throw new RejectedError(error)
    if (items.length > 0) await new Promise((resume) => setTimeout(resume, pauseMs))
  }
}

async function request(path: string, init: RequestInit, secret = sessionToken()): Promise<Response> {
  const headers: Record<string, string> = isMounted
    ? { [pageHeader]: '1', 'content-type': 'application/json' }
    : { authorization: `Bearer ${secret}` }
  // An app's login page would come with status 200, and pass for the success of an action.
  const response = await fetch(`api/${path}`, { ...init, headers, redirect: isMounted ? 'manual' : 'follow' }).catch(
    explainNetworkError,
  )
  if (response.type === 'opaqueredirect') throw new UnauthorizedError('Your login has ended.')
  if (response.ok) return response
  // A proxy in front of the server responds with a page of its own.
  const { error } = await response.json().catch(() => ({ error: `the server responded with status ${response.status}` }))
  throw response.status === 401 ? new UnauthorizedError(error) : new Error(error)
}
