/** Asks Docker's credential helpers, which make a fresh token for each pull. @see github.com/docker/docker-credential-helpers */
import { execFile } from 'node:child_process'
import { type Credentials, parseRegistry } from '../../../../model/data/image.js'
import { serverOf } from './image-requests.js'

/** The timeout. A helper calls its cloud provider, which usually takes a second or two. */
const helperTimeoutMs = 20_000

/** By registry, a helper's name without `docker-credential-`. */
export type CredentialHelpers = Readonly<Record<string, string>>

/**
 * Undefined if the registry has no helper, or the helper has no credentials.
 * @throws {Error} that names the helper. Its text never holds what the helper wrote after a success.
 */
export async function queryCredentialHelper(
  helpers: CredentialHelpers,
  registry: string,
  signal: AbortSignal,
): Promise<Credentials | undefined> {
  const name = Object.entries(helpers).find(([host]) => parseRegistry(host) === registry)?.[1]
  if (name === undefined) return undefined
  const program = `docker-credential-${name}`
  const failed = (reason: string): Error =>
    new Error(`the credential helper ${program} ${reason}; the node's operator can fix that, or leave out --credential-helper`)
  const { error, stdout, stderr } = await new Promise<{ error: Error | null; stdout: string; stderr: string }>((resolve) => {
    const options = { signal, timeout: helperTimeoutMs, killSignal: 'SIGKILL', maxBuffer: 64 * 1024 } as const
    const child = execFile(program, ['get'], options, (error, stdout, stderr) => resolve({ error, stdout, stderr }))
    // A helper that exits without reading is evaluated by its exit code.
    child.stdin?.on('error', () => undefined).end(serverOf(registry))
  })
  signal.throwIfAborted()
  if (error === null) return credentialsIn(stdout) ?? Promise.reject(failed('gave no user name and secret'))
  if (stdout.includes('credentials not found')) return undefined
  const { code, killed } = error as { readonly code?: unknown; readonly killed?: boolean }
  if (code === 'ENOENT') throw failed("is not on the peer's PATH")
  if (killed) throw failed(`did not respond within ${helperTimeoutMs / 1000} s`)
  const output = (stderr.trim() || (stdout.includes('Secret') ? '' : stdout.trim())).split('\n')[0]?.slice(0, 200)
  throw failed(`failed (${output || String(code)})`)
}

function credentialsIn(text: string): Credentials | undefined {
  try {
    const { Username: username, Secret: password } = JSON.parse(text) as Record<string, unknown>
    return typeof username === 'string' && typeof password === 'string' && password !== '' ? { username, password } : undefined
  } catch {
    return undefined // the parser's error would quote the text
  }
}
