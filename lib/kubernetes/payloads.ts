/** Configs and small files become ConfigMaps. Secrets become commands, so that no value stands in the export. */

import { isUtf8 } from 'node:buffer'
import { createHash } from 'node:crypto'
import { posix } from 'node:path'
import type { PayloadPlace } from '../drivers/kubernetes/pod.js'
import { unlessEmpty } from '../drivers/kubernetes/pod-names.js'
import type { PayloadKind } from '../model/payload.js'
import { type App, type Draft, shellWord } from './draft.js'
import type { LocalFile } from './input.js'

/** `kubectl apply` copies an object into an annotation, which holds 256 KiB. Base64 and escapes need the rest. */
const appliedBytesMax = 150_000

/** The source of a pod's volume, and the key if the mount is a single file. */
export interface FilesSource {
  readonly name: string
  readonly source: object
  readonly key: string | undefined
}

export class Payloads {
  readonly #draft: Draft
  readonly #places = new Map<string, PayloadPlace>()
  readonly #folders = new Map<string, FilesSource>()
  readonly #certificates = new Map<string, string>()
  /** By the name of the ConfigMap. */
  readonly #digests = new Map<string, string>()
  readonly #secretFiles: ReadonlySet<string>

  constructor(draft: Draft) {
    this.#draft = draft
    const origins = [...(draft.input.secrets?.values() ?? [])]
    this.#secretFiles = new Set(origins.flatMap((origin) => ('file' in origin ? posix.normalize(origin.file) : [])))
  }

  placeOf(app: App, kind: PayloadKind, name: string, target: string): PayloadPlace {
    const place =
      this.#places.get(`${kind} ${name}`) ?? (kind === 'secret' ? this.#secret(name) : this.#config(app, name, target))
    this.#places.set(`${kind} ${name}`, place)
    return place
  }

  /** The name of a Secret of the type that an Ingress needs. */
  certificate(secret: string, keySecret = secret): string {
    const draft = this.#draft
    const known = this.#certificates.get(`${secret} ${keySecret}`)
    if (known !== undefined) return known
    const name = draft.take('Secret', `${draft.short(secret)}-tls`)
    this.#certificates.set(`${secret} ${keySecret}`, name)
    draft.commands.push(`kubectl create secret tls ${name} --cert=${this.#fileOf(secret)} --key=${this.#fileOf(keySecret)}`)
    return name
  }

  /** Files of the stack's directory. They become a Secret if one is a private key, an env file or the file of a secret. */
  folder(app: App, at: string, shown: string, files: readonly LocalFile[]): FilesSource {
    const known = this.#folders.get(shown)
    if (known !== undefined) return known
    const keys = new Set<string>()
    const keyed = files.map((file, index) => {
      const near = keyOf(file.path || posix.basename(shown))
      const key = keys.has(near) ? `${index}-${near}` : near
      keys.add(key)
      return { ...file, key }
    })
    const isSecret = files.some(({ data, path }) => {
      const file = posix.join(shown, path)
      return isPrivateKey(data) || this.#secretFiles.has(file) || /(?:^|\/)\.env\b|\.env$/.test(file)
    })
    const name = this.#draft.take(isSecret ? 'Secret' : 'ConfigMap', `${app.name}-${posix.basename(shown)}`)
    if (isSecret) {
      const sources = keyed.map(({ key, path }) => shellWord(`--from-file=${key}=${posix.join(shown, path)}`))
      this.#draft.commands.push(`kubectl create secret generic ${name} ${sources.join(' ')}`)
    } else this.#addMap(app, at, name, keyed)
    const isFile = files[0]?.path === ''
    const settings = {
      items: isFile || keyed.every(({ key, path }) => key === path) ? undefined : keyed.map(({ key, path }) => ({ key, path })),
      defaultMode: files.some(({ isExecutable }) => isExecutable) ? 0o755 : undefined,
    }
    const source = isSecret ? { secret: { secretName: name, ...settings } } : { configMap: { name, ...settings } }
    const folder = { name, source, key: isFile ? keyed[0]?.key : undefined }
    this.#folders.set(shown, folder)
    return folder
  }

  /** Changes with the data of these ConfigMaps. A file that is mounted by `subPath` changes only with its pod. */
  checksum(names: readonly string[]): string | undefined {
    const digests = names.flatMap((name) => this.#digests.get(name) ?? [])
    return digests.length === 0 ? undefined : digestOf(digests)
  }

  #secret(given: string): PayloadPlace {
    const draft = this.#draft
    const [name, key] = [draft.take('Secret', draft.short(given)), keyOf(draft.short(given))]
    const origin = draft.input.secrets?.get(given)
    const source =
      origin !== undefined && 'variable' in origin
        ? `--from-literal=${key}="$${origin.variable}"`
        : `--from-file=${key}=${this.#fileOf(given)}`
    draft.commands.push(`kubectl create secret generic ${name} ${source}`)
    return { kind: 'Secret', name, key }
  }

  #fileOf(secret: string): string {
    const origin = this.#draft.input.secrets?.get(secret)
    return origin !== undefined && 'file' in origin ? shellWord(origin.file) : `path/to/${this.#draft.short(secret)}`
  }

  #config(app: App, given: string, target: string): PayloadPlace {
    const draft = this.#draft
    const data = draft.input.configs.get(given)
    if (data !== undefined && isPrivateKey(data)) {
      draft.note(app, 'task.configs', `${given} holds a private key, so it becomes a Secret that you create`)
      return this.#secret(given)
    }
    const [name, key] = [draft.take('ConfigMap', draft.short(given)), keyOf(posix.basename(target))]
    if (data === undefined) draft.commands.push(`kubectl create configmap ${name} --from-file=${key}=path/to/${given}`)
    else this.#addMap(app, 'task.configs', name, [{ key, data }])
    return { kind: 'ConfigMap', name, key }
  }

  #addMap(app: App, at: string, name: string, files: readonly { readonly key: string; readonly data: Uint8Array }[]): void {
    const encoded = (encoding: 'utf8' | 'base64') => {
      const fitting = files.filter(({ data }) => (isUtf8(data) && !data.includes(0)) === (encoding === 'utf8'))
      return unlessEmpty(Object.fromEntries(fitting.map(({ key, data }) => [key, Buffer.from(data).toString(encoding)])))
    }
    const body = { data: encoded('utf8'), binaryData: encoded('base64') }
    this.#draft.add('ConfigMap', { name }, body)
    this.#digests.set(name, digestOf(body))
    if (files.reduce((sum, { data }) => sum + data.length, 0) > appliedBytesMax)
      this.#draft.note(app, at, `the ConfigMap ${name} is large, and needs kubectl apply --server-side`)
  }
}

export function digestOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 16)
}

function keyOf(name: string): string {
  return name.replace(/[^-\w.]|^\.(?=\.|$)/g, '_').slice(-200)
}

function isPrivateKey(data: Uint8Array): boolean {
  return Buffer.from(data).includes('PRIVATE KEY-----')
}
