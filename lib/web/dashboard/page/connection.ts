/** The page's requests. The session's token lives in this tab's storage, which no other origin can read. */
import { type Access, type Action, heartbeatMs } from '../protocol.js'

export class NotAdmitted extends Error {}

interface Reader<T> {
  opened(): void
  received(items: T[]): void
  lost(error: Error): void
}

const reconnectMs = 1_000
/** The pause after each batch, so that a flood of lines leaves time for input. */
const batchMs = 50

/** Spends the key in the link, or continues this tab's session. */
export async function signIn(): Promise<Access> {
  const key = new URLSearchParams(location.hash.slice(1)).get('key')
  if (key !== null) {
    history.replaceState(null, '', location.pathname)
    const { token, access } = await (await request('session', { method: 'POST' }, key)).json()
    sessionStorage.setItem('token', token)
    sessionStorage.setItem('access', access)
  }
  const access = sessionStorage.getItem('access')
  if (access === null) throw new NotAdmitted('This page opens only through a link.')
  return access as Access
}

export async function send(action: Action): Promise<void> {
  await request('action', { method: 'POST', body: JSON.stringify(action) })
}

/** Reads a stream, and reconnects until the returned function is called. */
export function follow<T>(path: string, reader: Reader<T>): () => void {
  const stop = new AbortController()
  const connect = (): void => {
    read(path, reader, stop.signal).catch((error: Error) => {
      if (stop.signal.aborted) return
      reader.lost(error)
      if (!(error instanceof NotAdmitted)) setTimeout(connect, reconnectMs)
    })
  }
  connect()
  return () => stop.abort()
}

async function read<T>(path: string, reader: Reader<T>, signal: AbortSignal): Promise<never> {
  const { body } = await request(path, { signal })
  const chunks = body!.pipeThrough(new TextDecoderStream()).getReader()
  reader.opened()
  for (let rest = ''; ; ) {
    const silence = setTimeout(() => void chunks.cancel(), 3 * heartbeatMs)
    const { value } = await chunks.read().finally(() => clearTimeout(silence))
    if (value === undefined) throw new Error('the connection ended')
    const lines = value.split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop() ?? ''
    const items = lines.filter((line) => line !== '').map((line) => JSON.parse(line))
    if (items.length === 0) continue
    reader.received(items)
    if (!document.hidden) await new Promise((resume) => setTimeout(resume, batchMs))
  }
}

async function request(path: string, init: RequestInit, secret = sessionStorage.getItem('token')): Promise<Response> {
  const response = await fetch(`api/${path}`, { ...init, headers: { authorization: `Bearer ${secret}` } })
  if (response.ok) return response
  const { error } = await response.json()
  throw response.status === 401 ? new NotAdmitted(error) : new Error(error)
}
