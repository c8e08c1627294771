/**
 * Exports secrets and configs ("payloads") and small mounted files to Kubernetes. Configs and files become ConfigMaps. Secrets
 * become `kubectl create secret` commands for the user to run, so that no secret value appears in the export.
 */

import { isUtf8 } from 'node:buffer'
import { posix } from 'node:path'
import { commandText } from '../../base/text/command-text.js'
import { sha256Hex } from '../../base/values/sha256.js'
import type { PayloadKind } from '../../model/data/payload.js'
import type { PayloadLocation } from '../../runtime/drivers/kubernetes/pod.js'
import { unlessEmpty } from '../../runtime/drivers/kubernetes/pod-names.js'
import type { ExportDraft, ExportedService } from './draft.js'
import type { LocalFile } from './input.js'

/** `kubectl apply` copies an object into an annotation, which holds 256 KiB. The object's metadata needs the rest. */
const appliedBytesMax = 255 * 1024

/** The source of a pod's volume, and the key if the mount is a single file. */
export interface FilesSource {
  readonly name: string
  readonly source: object
  readonly key: string | undefined
}

export class PayloadExporter {
  readonly #draft: ExportDraft
  readonly #locations = new Map<string, PayloadLocation>()
  readonly #folders = new Map<string, FilesSource>()
  readonly #certificates = new Map<string, string>()
  /** By the name of the ConfigMap. */
  readonly #digests = new Map<string, string>()
  readonly #variables = new Map<string, string>()

  constructor(draft: ExportDraft) {
    this.#draft = draft
  }

  locationOf(app: ExportedService, kind: PayloadKind, name: string, target: string): PayloadLocation {
    const location =
      this.#locations.get(`${kind} ${name}`) ?? (kind === 'secret' ? this.#secret(kind, name) : this.#config(app, name, target))
    this.#locations.set(`${kind} ${name}`, location)
    return location
  }

  /** The name of a Secret of the type that an Ingress needs. */
  certificate(secret: string, keySecret = secret): string {
    const draft = this.#draft
    const known = this.#certificates.get(`${secret} ${keySecret}`)
    if (known !== undefined) return known
    const name = draft.take('Secret', `${draft.short(secret)}-tls`)
    this.#certificates.set(`${secret} ${keySecret}`, name)
    const [cert, key] = [secret, keySecret].map((each) => commandText([this.#fileOf('secret', each)]))
    draft.commands.push(`kubectl create secret tls ${name} --cert=${cert} --key=${key}`)
    return name
  }

  /** The name of a Secret that holds these variables. A service and its pre-deploy command share one if they can. */
  variables(app: ExportedService, names: readonly string[]): string {
    const id = JSON.stringify([app.spec.name, names])
    const known = this.#variables.get(id)
    if (known !== undefined) return known
    const name = this.#draft.take('Secret', `${this.#draft.short(app.spec.name)}-env`)
    this.#variables.set(id, name)
    this.#draft.commands.push(
      `kubectl create secret generic ${name} ${names.map((each) => fromVariable(keyOf(each), each)).join(' ')}`,
    )
    return name
  }

  /** Files of the stack's directory. They become a Secret if one is an env file, or holds a private key or a secret. */
  folder(app: ExportedService, at: string, displayPath: string, files: readonly LocalFile[]): FilesSource {
    const known = this.#folders.get(displayPath)
    if (known !== undefined) return known
    const keys = new Set<string>()
    const keyed = files.map((file, index) => {
      const near = keyOf(file.path || posix.basename(displayPath))
      const key = keys.has(near) ? `${index}-${near}` : near
      keys.add(key)
      return { ...file, key }
    })
    const isSecret = files.some(
      ({ data, path }) => this.#isSecret(data) || /(?:^|\/)\.env\b|\.env$/.test(posix.join(displayPath, path)),
    )
    const name = this.#draft.take(isSecret ? 'Secret' : 'ConfigMap', `${app.name}-${posix.basename(displayPath)}`)
    if (isSecret) {
      const sources = fromFiles(keyed.map(({ key, path }) => ({ key, file: posix.join(displayPath, path) })))
      this.#draft.commands.push(`kubectl create secret generic ${name} ${sources}`)
    } else this.#addMap(app, at, name, keyed)
    const isFile = files[0]?.path === ''
    const settings = {
      items: isFile || keyed.every(({ key, path }) => key === path) ? undefined : keyed.map(({ key, path }) => ({ key, path })),
      defaultMode: files.some(({ isExecutable }) => isExecutable) ? 0o755 : undefined,
    }
    const source = isSecret ? { secret: { secretName: name, ...settings } } : { configMap: { name, ...settings } }
    const folder = { name, source, key: isFile ? keyed[0]?.key : undefined }
    this.#folders.set(displayPath, folder)
    return folder
  }

  /**
   * For files that were uploaded to a running stack. The export cannot read them, so it adds a command with which the user
   * creates the ConfigMap.
   */
  sent(app: ExportedService, at: string, path: string, isFile: boolean): FilesSource {
    const draft = this.#draft
    const name = this.#folders.get(path)?.name ?? draft.take('ConfigMap', `${app.name}-${posix.basename(path)}`)
    const key = isFile ? keyOf(posix.basename(path)) : undefined
    const files = key === undefined ? `--from-file=${commandText([path])}` : fromFiles([{ key, file: path }])
    if (!this.#folders.has(path)) draft.commands.push(`kubectl create configmap ${name} ${files}`)
    draft.note(
      app,
      at,
      `${path} is mounted read-only, from ${name}${isFile ? '' : ', which holds no subfolder and at most 1 MB'}`,
    )
    const folder = { name, source: { configMap: { name } }, key }
    this.#folders.set(path, folder)
    return folder
  }

  /**
   * A checksum of these ConfigMaps' data, for a pod annotation. A file mounted by `subPath` is updated only when its pod is
   * replaced.
   */
  checksum(names: readonly string[]): string | undefined {
    const digests = names.flatMap((name) => this.#digests.get(name) ?? [])
    return digests.length === 0 ? undefined : digestOf(digests)
  }

  #isSecret(data: Uint8Array): boolean {
    return Buffer.from(data).includes('PRIVATE KEY-----') || this.#draft.input.holdsSecret?.(data) === true
  }

  #secret(kind: PayloadKind, input: string): PayloadLocation {
    const draft = this.#draft
    const [name, key] = [draft.take('Secret', draft.short(input)), keyOf(draft.short(input))]
    const origin = draft.input.origins?.[kind].get(input)
    const source =
      origin !== undefined && 'variable' in origin
        ? fromVariable(key, origin.variable)
        : fromFiles([{ key, file: this.#fileOf(kind, input) }])
    draft.commands.push(`kubectl create secret generic ${name} ${source}`)
    return { kind: 'Secret', name, key }
  }

  #fileOf(kind: PayloadKind, name: string): string {
    const origin = this.#draft.input.origins?.[kind].get(name)
    return origin !== undefined && 'file' in origin ? origin.file : `path/to/${this.#draft.short(name)}`
  }

  #config(app: ExportedService, input: string, target: string): PayloadLocation {
    const draft = this.#draft
    const data = draft.input.configs.get(input)
    if (data !== undefined && this.#isSecret(data)) {
      draft.note(app, 'task.configs', `${input} holds a private key or a secret, so it becomes a Secret that you create`)
      return this.#secret('config', input)
    }
    const [name, key] = [draft.take('ConfigMap', draft.short(input)), keyOf(posix.basename(target))]
    if (data === undefined) draft.commands.push(`kubectl create configmap ${name} --from-file=${key}=path/to/${input}`)
    else this.#addMap(app, 'task.configs', name, [{ key, data }])
    return { kind: 'ConfigMap', name, key }
  }

  #addMap(
    app: ExportedService,
    at: string,
    name: string,
    files: readonly { readonly key: string; readonly data: Uint8Array }[],
  ): void {
    const encoded = (encoding: 'utf8' | 'base64') => {
      const fitting = files.filter(({ data }) => (isUtf8(data) && !data.includes(0)) === (encoding === 'utf8'))
      return unlessEmpty(Object.fromEntries(fitting.map(({ key, data }) => [key, Buffer.from(data).toString(encoding)])))
    }
    const body = { data: encoded('utf8'), binaryData: encoded('base64') }
    this.#draft.add('ConfigMap', { name }, body)
    this.#digests.set(name, digestOf(body))
    // Go's JSON writes each of these characters as an escape of six bytes.
    if (Buffer.byteLength(JSON.stringify(body).replace(/[<>&\u2028\u2029]/g, '\\u0000')) > appliedBytesMax)
      this.#draft.note(app, at, `the ConfigMap ${name} is large, and needs kubectl apply --server-side`)
  }
}

export function digestOf(value: unknown): string {
  return sha256Hex(JSON.stringify(value)).slice(0, 16)
}

export function keyOf(name: string): string {
  return name.replace(/[^-\w.]|^\.(?=\.|$)/g, '_').slice(-200)
}

/** The shell refuses an unset variable. A value that stands only in `.env` would otherwise make an empty Secret. */
function fromVariable(key: string, variable: string): string {
  return `--from-literal=${key}="\${${variable.replace(/\W|^\d/g, '_')}:?}"`
}

/** kubectl reads `--from-file` as a line of CSV, and refuses `=` in a path. The shell opens such a file for it. */
function fromFiles(files: readonly { readonly key: string; readonly file: string }[]): string {
  let descriptor = 2
  const args = files.map(({ key, file }) =>
    /[,="\r\n]/.test(file)
      ? `--from-file=${key}=/dev/fd/${++descriptor} ${descriptor}<${commandText([file])}`
      : `--from-file=${key}=${commandText([file])}`,
  )
  return args.join(' ')
}
