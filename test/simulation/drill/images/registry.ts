/** Writes images into a registry over plain HTTP, by the OCI distribution API. */
import { createHash } from 'node:crypto'
import { request } from 'node:http'

/** Content that the registry holds in `repository`. */
export interface StoredBlob {
  readonly repository: string
  readonly digest: string
  readonly size: number
}

/** The `config` of an image, under the names of the OCI image specification. */
export interface ImageSettings {
  readonly Env: readonly string[]
  readonly Entrypoint?: readonly string[]
  readonly Cmd: readonly string[]
  readonly User?: string
  readonly WorkingDir?: string
  readonly StopSignal?: string
  readonly ExposedPorts?: Readonly<Record<string, object>>
  readonly Volumes?: Readonly<Record<string, object>>
}

const oci = 'application/vnd.oci.image'

export class Registry {
  readonly #address: string

  constructor(address: string) {
    this.#address = address
  }

  async upload(repository: string, content: Buffer): Promise<StoredBlob> {
    const digest = `sha256:${createHash('sha256').update(content).digest('hex')}`
    const target = new URL(await this.#send('POST', `/v2/${repository}/blobs/uploads/`, 202), `http://${this.#address}`)
    target.searchParams.set('digest', digest)
    await this.#send('PUT', target.pathname + target.search, 201, content)
    return { repository, digest, size: content.length }
  }

  /** The layers must be uncompressed, so that their digests are also their diff ids. */
  async putImage(repository: string, tag: string, layers: readonly StoredBlob[], settings: ImageSettings): Promise<void> {
    for (const { digest, repository: from } of layers)
      if (from !== repository) await this.#send('POST', `/v2/${repository}/blobs/uploads/?mount=${digest}&from=${from}`, 201)
    const created = new Date().toISOString()
    const image = {
      created,
      os: 'linux',
      architecture: process.arch === 'x64' ? 'amd64' : process.arch,
      config: settings,
      rootfs: { type: 'layers', diff_ids: layers.map(({ digest }) => digest) },
      history: layers.map(() => ({ created })),
    }
    const config = await this.upload(repository, Buffer.from(JSON.stringify(image)))
    const manifest = {
      schemaVersion: 2,
      mediaType: `${oci}.manifest.v1+json`,
      config: { mediaType: `${oci}.config.v1+json`, digest: config.digest, size: config.size },
      layers: layers.map(({ digest, size }) => ({ mediaType: `${oci}.layer.v1.tar`, digest, size })),
    }
    await this.#send('PUT', `/v2/${repository}/manifests/${tag}`, 201, JSON.stringify(manifest), manifest.mediaType)
  }

  /** Returns the `Location` header. Each request has its own connection, because the drill restarts the registry. */
  #send(method: string, path: string, status: number, body: Buffer | string = '', type = 'application/octet-stream') {
    const url = `http://${this.#address}${path}`
    const options = { method, agent: false, headers: { 'content-type': type }, signal: AbortSignal.timeout(60_000) }
    return new Promise<string>((resolve, reject) => {
      request(url, options, (response) => {
        response.toArray().then((chunks) => {
          if (response.statusCode === status) resolve(response.headers.location ?? '')
          else reject(new Error(`${method} ${url} gave ${response.statusCode}: ${chunks.join('')}`))
        }, reject)
      })
        .on('error', reject)
        .end(body)
    })
  }
}
