/**
 * Translates skein's errors into those of Docker's API: an HTTP status, and a message that clients print and sometimes match.
 * Pure.
 */
import { type ErrorCode, isSkeinError, messageOf } from '../../base/errors.js'

export class DockerError extends Error {
  override readonly name = 'DockerError'
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** The gRPC codes of Swarm's managers, with the status that the engine gives each. */
const statusOfRpc = {
  InvalidArgument: 400,
  FailedPrecondition: 400,
  PermissionDenied: 403,
  AlreadyExists: 409,
  Unknown: 500,
  DeadlineExceeded: 500,
  Unimplemented: 501,
  Unavailable: 503,
} as const

type RpcCode = keyof typeof statusOfRpc

export function rpcError(code: RpcCode, message: string): DockerError {
  return new DockerError(statusOfRpc[code], `rpc error: code = ${code} desc = ${message}`)
}

export function badRequest(message: string): DockerError {
  return new DockerError(400, message)
}

export function notFound(kind: string, ref: string): DockerError {
  return new DockerError(404, `${kind} ${ref} not found`)
}

/** Clients match the last words of this text, and then read the object again. */
export function outOfSequence(): DockerError {
  return rpcError('Unknown', 'update out of sequence')
}

/** @param instead the skein command that does the job, or the reason why none does */
export function unsupported(what: string, instead: string): DockerError {
  return new DockerError(501, `skein does not support ${what} through Docker's API; ${instead}`)
}

const rpcOfCode: Partial<Readonly<Record<ErrorCode, RpcCode>>> = {
  ERR_SKEIN_INVALID_OPTION: 'InvalidArgument',
  ERR_SKEIN_INVALID_SPEC: 'InvalidArgument',
  ERR_SKEIN_TOO_LARGE: 'InvalidArgument',
  ERR_SKEIN_PORT_IN_USE: 'InvalidArgument',
  ERR_SKEIN_NO_DRIVER: 'InvalidArgument',
  ERR_SKEIN_PRECONDITION: 'FailedPrecondition',
  ERR_SKEIN_CONF_CHANGE: 'FailedPrecondition',
  ERR_SKEIN_FORBIDDEN: 'PermissionDenied',
  ERR_SKEIN_NOT_ALLOWED: 'PermissionDenied',
  ERR_SKEIN_OVER_QUOTA: 'PermissionDenied',
  ERR_SKEIN_BAD_ACCESS_KEY: 'PermissionDenied',
  ERR_SKEIN_BAD_JOIN_SECRET: 'PermissionDenied',
  ERR_SKEIN_TIMEOUT: 'DeadlineExceeded',
  ERR_SKEIN_UNKNOWN_METHOD: 'Unimplemented',
  ERR_SKEIN_BUSY: 'Unavailable',
  ERR_SKEIN_NOT_LEADER: 'Unavailable',
  ERR_SKEIN_UNREACHABLE: 'Unavailable',
  ERR_SKEIN_LINK_LOST: 'Unavailable',
  ERR_SKEIN_STOPPED: 'Unavailable',
}

const noLeader =
  "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online."

/** Uses Docker's text where clients know one, and otherwise skein's, which includes a hint. */
export function dockerErrorOf(error: unknown): DockerError {
  if (error instanceof DockerError) return error
  if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return notFound(error.detail.kind, error.detail.ref)
  if (isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) return outOfSequence()
  if (isSkeinError(error, 'ERR_SKEIN_NO_QUORUM')) return rpcError('Unknown', noLeader)
  if (isSkeinError(error, 'ERR_SKEIN_AMBIGUOUS')) {
    const { kind, ref, candidates } = error.detail
    return badRequest(`${kind} ${ref} is ambiguous (${candidates.length} matches found)`)
  }
  if (isSkeinError(error, 'ERR_SKEIN_ALREADY_EXISTS')) {
    const { kind, name } = error.detail
    if (kind === 'network') return new DockerError(409, `network with name ${name} already exists`)
    const conflict = kind === 'service' ? 'name conflicts with an existing object: ' : ''
    return rpcError('AlreadyExists', `${conflict}${kind} ${name} already exists`)
  }
  const code = (error as { readonly code?: ErrorCode } | undefined)?.code
  return rpcError((code && rpcOfCode[code]) ?? 'Unknown', messageOf(error))
}
