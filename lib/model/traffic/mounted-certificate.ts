/**
 * A task gets a route's ACME certificate like a secret. Its reference names the host instead of a stored secret, because the
 * certificate may not be issued yet, and belongs to the cluster instead of the task's namespace.
 */
import { defaultNamespace } from '../tenants/namespace.js'

export interface MountedCertificate {
  /** The namespace of the task. Undefined for `default`. */
  readonly namespace: string | undefined
  readonly host: string
}

/** The id in a task's `secrets`. That of a stored secret has no colon. */
export function certificateRefId({ namespace = defaultNamespace, host }: MountedCertificate): string {
  return `certificate:${namespace}:${host.toLowerCase()}`
}

/** Undefined for the id of a stored secret. */
export function mountedCertificateOf(id: string): MountedCertificate | undefined {
  const [, namespace, host] = /^certificate:([^:]+):(.+)$/.exec(id) ?? []
  return host === undefined ? undefined : { namespace: namespace === defaultNamespace ? undefined : namespace, host }
}

/** The file's name if the spec gives none. */
export function certificateFileName(host: string): string {
  return `${host.toLowerCase().replace('*', '_')}.pem`
}
