import { TLSSocket } from 'node:tls'
import { SkeinError } from '../../base/errors.js'
import { runtimeName } from '../../base/runtime-name.js'
import { compareVersions } from '../../base/version.js'

/**
 * Refuses a JavaScript runtime without TLS channel binding (RFC 9266), which ties a peer's authentication proofs to its
 * connection. Deno is one: its first connection would crash the process. Without the binding a third party could relay a
 * connection, so there is no fallback.
 */
export function checkRuntime(socket: object = TLSSocket.prototype, versions: NodeJS.Dict<string> = process.versions): void {
  if ('exportKeyingMaterial' in socket) return
  const message = `skein cannot run on ${runtimeName(versions)}: its node:tls lacks exportKeyingMaterial, which secures the links between peers; use Node.js`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'runtime', reason: 'unsupported' })
}

/** Why this runtime cannot dial, or undefined. An older Bun replaces `ws` with a module that ignores the socket it is given. */
export function cannotDial({ bun }: NodeJS.Dict<string> = process.versions): string | undefined {
  if (bun === undefined || compareVersions(bun, '1.4.4') >= 0) return undefined
  return `Bun ${bun} cannot open a connection to another peer; use Bun 1.4.5 or later, or Node.js`
}
