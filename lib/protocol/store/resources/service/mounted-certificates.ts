/** Decides which ACME certificates a task may get as files. See model/traffic/mounted-certificate. Pure. */
import { X509Certificate } from 'node:crypto'
import type { Secret } from '../../../../model/data/secret.js'
import { coversHost, hostOverlap } from '../../../../model/tenants/grants.js'
import { acmeSecretName } from '../../../../model/traffic/http-route.js'
import { type MountedCertificate, mountedCertificateOf } from '../../../../model/traffic/mounted-certificate.js'
import type { StoreView } from '../../view.js'

/** The label of the secrets that the ACME controller writes. Its value is the authority's URL. */
export const acmeDirectoryLabel = 'skein.acme-directory'

/** Whether every name that `host` matches is the namespace's. `default` has the names that no other namespace was given. */
export function ownsHost(view: StoreView, { namespace, host }: MountedCertificate): boolean {
  if (namespace !== undefined) return coversHost(view.namespace(namespace)?.hosts ?? [], host)
  return [...view.namespaces()].every(({ hosts = [] }) => hostOverlap(hosts)(host) === undefined)
}

/** A name in the certificate that the namespace does not own. An authority may add names to the one that was ordered. */
export function foreignNameIn(view: StoreView, { namespace, host }: MountedCertificate, pem: Uint8Array | string | undefined) {
  return [host, ...namesIn(pem)].find((name) => !ownsHost(view, { namespace, host: name }))
}

/**
 * The secret behind an id in a task's `secrets`, if its value changes with each renewal. A service of `default` may also name an
 * ACME secret like any other.
 */
export function renewedSecretOf(view: StoreView, id: string): Secret | undefined {
  const mounted = mountedCertificateOf(id)
  if (mounted !== undefined) return view.secretByName(acmeSecretName(mounted.host))
  const secret = view.secret(id)
  return secret?.namespace === undefined && secret?.labels[acmeDirectoryLabel] !== undefined ? secret : undefined
}

/**
 * The value for an id in a task's `secrets`. Undefined if the task must not get it, or if it cannot be read.
 * @param open Decrypts the stored secret with this id.
 */
export function openForTask(view: StoreView, id: string, open: (id: string) => Uint8Array | undefined): Uint8Array | undefined {
  const mounted = mountedCertificateOf(id)
  if (mounted === undefined) return open(id)
  const secret = renewedSecretOf(view, id)
  const pem = secret && open(secret.id)
  // A secret's name has only a short digest of its subject, so a made-up host could match that of the ACME account's key.
  return namesIn(pem).length > 0 && foreignNameIn(view, mounted, pem) === undefined ? pem : undefined
}

function namesIn(pem: Uint8Array | string | undefined): readonly string[] {
  try {
    const names = new X509Certificate(pem ?? '').subjectAltName?.split(', ') ?? []
    return names.map((name) => name.replace(/^(?:DNS|IP Address):/, '').toLowerCase())
  } catch {
    return [] // the text holds no certificate
  }
}
