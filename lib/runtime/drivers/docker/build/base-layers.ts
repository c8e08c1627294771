/**
 * Downloads the layers of a base image that containerd's store has skipped. A pull skips each layer that is already unpacked, for
 * example from an image that the cluster has loaded. The base then runs, but nothing built on it can be saved or pushed, and
 * another pull skips the layers again (moby#53615).
 */
import { Readable } from 'node:stream'
import type Dockerode from 'dockerode'
import { type Credentials, parseImage } from '../../../../model/data/image.js'
import { archiveEnd, headerOf, paddingOf } from '../../../files/tar.js'
import { type Engine, minorOf } from '../engine.js'
import { type ImageLedger, listImages } from '../images/image-ledger.js'
import { isInsecure } from '../images/image-lookup.js'
import { eventsOf, hasContainerdStore } from '../images/image-requests.js'
import type { Descriptor, RegistryAccess } from '../images/registry-client.js'

/** The first API version that lists an image's manifests. */
const manifestsMinor = 47

interface ListedManifests {
  readonly Id: string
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

type FoundImage = Pick<Dockerode.ImageInspectInfo, 'Id' | 'Os' | 'Architecture' | 'Variant'>

/** Does nothing if the engine has all layers. @param found The engine's record of `image`. */
export async function fetchSkippedLayers(ledger: ImageLedger, job: Job, image: string, found: FoundImage): Promise<void> {
  const { engine, signal, print } = job
  const platform = [found.Os, found.Architecture, found.Variant].filter(Boolean).join('/')
  for (const listed of await incompleteManifests(job, found.Id)) {
    print(`downloading the layers of ${image} that the engine has skipped`)
    const reference = { ...parseImage(image), digest: listed.digest }
    const access = await accessTo(job, reference.registry)
    const { downloadLayers, findManifest } = await import('../images/registry-client.js')
    const manifest = await findManifest(reference, platform, access)
    const descriptor = { ...manifest.descriptor, ...listed, digest: manifest.descriptor.digest }
    let downloadFailure: unknown
    async function* archive(name: string): AsyncGenerator<Uint8Array> {
      const manifests = [{ ...descriptor, annotations: { 'io.containerd.image.name': name } }]
      yield* jsonEntry('oci-layout', { imageLayoutVersion: '1.0.0' })
      yield* jsonEntry('index.json', { schemaVersion: 2, manifests })
      try {
        for await (const { digest, size, content } of downloadLayers(reference, manifest, access))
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

/** The engine's descriptors. An older engine yields only a digest, which may be that of an index. */
async function incompleteManifests({ engine, signal }: Job, id: string): Promise<readonly Pick<Descriptor, 'digest'>[]> {
  if (!(await hasContainerdStore(engine, signal))) return []
  const images: readonly ListedManifests[] = await listImages(engine, signal, { manifests: true })
  const listed = images.find(({ Id }) => Id === id)
  // An older engine leaves an image that lacks layers out of its list. The image's id is its digest in the registry.
  if (listed === undefined && minorOf((await engine.version(signal)).ApiVersion) < manifestsMinor) return [{ digest: id }]
  // An index also lists platforms that were never pulled. The engine has no configuration for those.
  return (listed?.Manifests ?? [])
    .filter(({ Kind, Available, Size, Descriptor }) => Kind === 'image' && !Available && Size.Content > Descriptor.size)
    .map(({ Descriptor }) => Descriptor)
}

async function accessTo({ engine, logins, signal }: Job, registry: string): Promise<RegistryAccess> {
  return { credentials: logins[registry], isInsecure: await isInsecure(engine, registry, signal), signal }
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
