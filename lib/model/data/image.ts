/**
 * Parses image references, and defines the stored registry credentials.
 * @see The reference grammar of the OCI distribution project
 */

import { driverPhrases } from '../legacy-text/tasks.js'
import { type InNamespace, inNamespace } from '../tenants/namespace.js'
import { invalidSpecError } from '../validate.js'

export const dockerHub = 'docker.io'

export interface ImageReference {
  /** Host and port. `docker.io` if the reference names none. */
  readonly registry: string
  readonly namesRegistry: boolean
  /** The path within the registry, such as `library/nginx`. */
  readonly repository: string
  readonly tag: string
  readonly digest: string | undefined
}

/** Pins an image that no registry serves. Such an image has no digest, only an id in each engine that holds it. */
export interface LocalImage {
  /** The value of `task.image` that was resolved. The pin is ignored if the image changes. */
  readonly name: string
  /** The image's id by node name. An empty id means that the node lacked the image. */
  readonly ids: Readonly<Record<string, string>>
  /** The digest under which the cluster itself stores the image. Every node can then get it, and `ids` is empty. */
  readonly stored?: string
  /** The platform of a stored image, such as `linux/amd64`. Nodes of another platform get no task. */
  readonly platform?: string
}

/** The credentials for an image registry. */
export interface Credentials {
  /** The account at the registry. */
  readonly username: string
  /** The account's password or access token. */
  readonly password: string
}

/** With this user name, a credential helper gives a refresh token, which only an engine can exchange. */
export const tokenUser = '<token>'

/** The replicated record of the credentials for one registry. */
export interface RegistryLogin {
  /** See `loginIdOf`. */
  readonly id: string
  readonly username: string
  /** The password, encrypted like a secret with this id. */
  readonly sealed: Uint8Array
  readonly updatedAtMs: number
}

/** The registry's host and port, after `NAMESPACE/` outside `default`. */
export function loginIdOf(namespace: string | undefined, registry: string): string {
  return inNamespace(namespace) === undefined ? registry : `${namespace}/${registry}`
}

export function loginScopeOf({ id }: Pick<RegistryLogin, 'id'>): InNamespace & { readonly registry: string } {
  const at = id.indexOf('/')
  return { registry: id.slice(at + 1), ...(at >= 0 && { namespace: id.slice(0, at) }) }
}

export const digestForm = /^(?:sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$/
const hostForm = /^(?:[a-z0-9][-a-z0-9.]{0,252}|\[[0-9a-f:]{2,45}\])(?::\d{1,5})?$/
const repositoryForm = /^[a-z0-9]+(?:(?:[._/]|__|-+)[a-z0-9]+)*$/
const tagForm = /^\w[-\w.]{0,127}$/
const hubAliases = new Set(['index.docker.io', 'registry-1.docker.io'])

/** Returns undefined if the text is not a reference. */
export function readImage(image: string): ImageReference | undefined {
  const [, name = '', tag = 'latest', digest] = /^([^@]{1,255}?)(?::([^:/@]*))?(?:@(.*))?$/.exec(image) ?? []
  const [first = '', ...rest] = name.split('/')
  const namesRegistry = rest.length > 0 && (/[.:]/.test(first) || first === 'localhost')
  const registry = namesRegistry ? canonicalHost(first) : dockerHub
  const path = namesRegistry ? rest.join('/') : name
  if (!hostForm.test(registry) || !repositoryForm.test(path) || !tagForm.test(tag)) return undefined
  if (digest !== undefined && !digestForm.test(digest)) return undefined
  const repository = registry === dockerHub && !path.includes('/') ? `library/${path}` : path
  return { registry, namesRegistry, repository, tag, digest }
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function parseImage(image: string, path = 'task.image'): ImageReference {
  const reference = readImage(image)
  if (reference !== undefined) return reference
  const message = `expected [registry/]name[:tag][@sha256:digest] with the name in lower case, got ${JSON.stringify(image)}`
  throw invalidSpecError(path, message, image)
}

/** Normalises a reference, so that equivalent references compare equal. A digest replaces the tag. */
export function canonicalImage({ registry, repository, tag, digest }: ImageReference): string {
  return `${registry}/${repository}${digest === undefined ? `:${tag}` : `@${digest}`}`
}

/** Accepts a host, or a URL as `docker login` does. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function parseRegistry(input: string): string {
  const host = canonicalHost(input.replace(/^https?:\/\//, '').replace(/\/[^@]*$/, ''))
  if (hostForm.test(host)) return host
  // The text is not echoed, because a URL may contain a password.
  throw invalidSpecError('registry', 'expected a host such as ghcr.io or registry.example.com:5000', undefined)
}

function canonicalHost(input: string): string {
  const host = input.toLowerCase()
  return hubAliases.has(host) ? dockerHub : host
}

/** Engines reach a registry on their own host without TLS. */
export function isLoopbackRegistry(registry: string): boolean {
  return /^(?:localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d+)?$/.test(registry)
}

/** Explains why a pull or push failed, and what to do. */
export function registryErrorMessage(
  registry: string,
  { type, why }: { readonly type: string; readonly why: string },
  login: Pick<Credentials, 'username'> | undefined,
): string {
  if (type === 'missing') return `${driverPhrases.imageMissing} in ${registry}; check the name and the tag (${why})`
  const hint = `run \`skein registry login ${registry} --username USER --password-stdin\``
  if (/too ?many ?requests|rate limit|(?:HTTP|status:?) 429\b/i.test(why))
    return `the rate limit of ${registry} is reached; try again later, or ${hint} ${login ? 'with another account' : 'for a higher limit'} (${why})`
  if (type !== 'denied') return `the registry ${registry} cannot be reached (${why})`
  if (login !== undefined)
    return `${driverPhrases.imageDenied} by ${registry} for ${login.username}; check the name, or ${hint} again (${why})`
  return `${driverPhrases.imageDenied} by ${registry}: the image is not found, or needs credentials; check the name, or ${hint} (${why})`
}
