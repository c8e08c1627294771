/**
 * Downloads the layers of a base image that containerd's store has skipped. A pull skips each layer that is already unpacked, for
 * example from an image that the cluster has loaded. The base then runs, but nothing built on it can be saved or pushed, and
 * another pull skips the layers again (moby#53615).
 */
import { Readable } from 'node:stream'
import { type Credentials, parseImage } from '../../../../model/data/image.js'
import { archiveEnd, headerOf, paddingOf } from '../../../files/tar.js'
import type { Engine } from '../engine.js'
import { type ImageLedger, listImages } from '../images/image-ledger.js'
import { isInsecure } from '../images/image-lookup.js'
import { eventsOf, hasContainerdStore } from '../images/image-requests.js'

interface Descriptor {
  readonly mediaType: string
  readonly digest: string
  readonly size: number
}

interface ListedManifests {
  readonly Id: string
  /** From API 1.47 on. */
  readonly Manifests?: readonly {
    readonly Descriptor: Descriptor
    readonly Kind: string
    readonly Available: boolean
    readonly Size: { readonly Content: number }
  }[]
}

interface Job {
  readonly engine: Engine
  readonly logins: Readonly<Record<string, Credentials>>
  readonly signal: AbortSignal
  print(text: string): void
}

/** Does nothing if the engine has all layers. @param id The engine's id of `image`. */
export async function fetchSkippedLayers(ledger: ImageLedger, job: Job, image: string, id: string): Promise<void> {
  const { engine, logins, signal, print } = job
  for (const manifest of await incompleteManifests(engine, id, signal)) {
    print(`downloading the layers of ${image} that the engine has skipped`)
    const reference = { ...parseImage(image), digest: manifest.digest }
    const { registry } = reference
    const access = { credentials: logins[registry], isInsecure: await isInsecure(engine, registry, signal), signal }
    const { downloadLayers } = await import('../images/registry-client.js')
    let downloadFailure: unknown
    async function* archive(name: string): AsyncGenerator<Uint8Array> {
      const manifests = [{ ...manifest, annotations: { 'io.containerd.image.name': name } }]
      yield* jsonEntry('oci-layout', { imageLayoutVersion: '1.0.0' })
      yield* jsonEntry('index.json', { schemaVersion: 2, manifests })
      try {
        for await (const { digest, size, content } of downloadLayers(reference, access))
          yield* entry(`blobs/${digest.replace(':', '/')}`, size, content)
      } catch (error) {
        downloadFailure = error
        throw error
      }
      yield archiveEnd
    }
    // Load the layers as an OCI archive under a temporary tag. They outlive that tag, because the base image refers to the same
    // manifest.
    await ledger.withOwnTag(engine, async (tag) => {
      const file = Readable.from(archive(tag), { objectMode: false }).on('error', () => undefined) // reported below
      try {
        for await (const _ of eventsOf(engine, '/images/load', { query: { quiet: true }, file, signal }));
      } catch (error) {
        throw downloadFailure ?? error
      } finally {
        file.destroy()
      }
    })
  }
}

/** An index also lists platforms that were never pulled. The engine has no configuration for those. */
async function incompleteManifests(engine: Engine, id: string, signal: AbortSignal): Promise<readonly Descriptor[]> {
  if (!(await hasContainerdStore(engine, signal))) return []
  const images: readonly ListedManifests[] = await listImages(engine, signal, { manifests: true })
  return (images.find(({ Id }) => Id === id)?.Manifests ?? [])
    .filter(({ Kind, Available, Size, Descriptor }) => Kind === 'image' && !Available && Size.Content > Descriptor.size)
    .map(({ Descriptor }) => Descriptor)
}

function jsonEntry(path: string, value: object): AsyncGenerator<Uint8Array> {
  const bytes = Buffer.from(JSON.stringify(value))
  return entry(path, bytes.length, Readable.from(bytes))
}

async function* entry(path: string, sizeBytes: number, content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield headerOf({ path, type: 'file', mode: 0o644, sizeBytes, modifiedMs: 0 })
  yield* content
  yield paddingOf(sizeBytes)
}
