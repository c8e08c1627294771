/**
 * Matches images to platforms such as `linux/arm64`. One reference may stand for several images, its variants: one per platform.
 */
import type Dockerode from 'dockerode'
import { type Engine, ignoreStatuses } from '../engine.js'
import { hasContainerdStore } from './image-requests.js'

export interface ReadyImage {
  /** What to create the container from: a reference or an id. */
  readonly name: string
  readonly info: Dockerode.ImageInspectInfo
}

/** The 32-bit architecture that a 64-bit host also runs. */
const alsoRuns: Readonly<Record<string, string>> = { amd64: '386', arm64: 'arm' }
/** Other spellings of architectures that the engine accepts. */
const architectures: Readonly<Record<string, string>> = { x86_64: 'amd64', aarch64: 'arm64', armhf: 'arm', i386: '386' }

/** How well an image matches a platform. `runs` means that it is a 32-bit image which that 64-bit platform can run. Pure. */
export function fitOf(
  { Os, Architecture }: Pick<Dockerode.ImageInspectInfo, 'Os' | 'Architecture'>,
  platform: string,
): 'exact' | 'runs' | 'none' {
  const [os, input] = platform.split('/')
  if (input === undefined || !Architecture) return 'exact'
  const [wanted, found] = [architectures[input] ?? input, architectures[Architecture] ?? Architecture]
  if (Os !== os) return 'none'
  return found === wanted ? 'exact' : found === alsoRuns[wanted] ? 'runs' : 'none'
}

/** An image of a registry's index. */
export interface ImageVariant {
  readonly digest: string
  readonly platform?: { readonly os: string; readonly architecture: string; readonly variant?: string }
}

/** Picks the image for the platform `wanted`, preferring one with the same CPU variant, such as `v7`. Pure. */
export function variantFor(variants: readonly ImageVariant[], wanted: string): ImageVariant | undefined {
  const fitting = variants.filter(
    ({ platform }) => platform && fitOf({ Os: platform.os, Architecture: platform.architecture }, wanted) === 'exact',
  )
  const version = wanted.split('/')[2]
  return fitting.find(({ platform }) => platform?.variant === version) ?? fitting.at(-1)
}

/**
 * Describes the image's variant for the platform, if the engine has one. Read an image's `Config` only from this result: after a
 * pull or a load that has skipped layers, containerd's store describes nothing, not even the volumes and the health check.
 * @param platform Default: the engine's own.
 */
export async function forPlatform(
  engine: Engine,
  image: ReadyImage,
  platform: string | undefined,
  signal: AbortSignal,
): Promise<ReadyImage> {
  const { Os, Arch } = await engine.version(signal)
  const wanted = platform ?? `${Os}/${Arch}`
  const isDescribed = Boolean(image.info.Architecture) && fitOf(image.info, wanted) === 'exact'
  if (isDescribed || !(await hasContainerdStore(engine, signal))) return image
  const Config = await variantConfig(engine, image.name, wanted, [400, 404, 500])
  if (Config !== undefined) return { ...image, info: describedAs({ ...image.info, Config }, wanted) }
  if (image.info.Architecture) return image
  // The engine may still run another variant, such as a 32-bit one. Its own failure, as on a full disk, must not mean "no VOLUME".
  const other = await variantConfig(engine, image.name, undefined, [400, 404])
  return other === undefined ? image : { ...image, info: { ...image.info, Config: other } }
}

export function describedAs(info: Dockerode.ImageInspectInfo, platform: string): Dockerode.ImageInspectInfo {
  const [Os = '', Architecture = ''] = platform.split('/')
  return { ...info, Os, Architecture }
}

/**
 * The settings of an image's variant in containerd's store, or undefined if the engine lacks that variant. Before API 1.49 the
 * engine describes only one variant, so this creates a container, which never starts.
 * @param lacking The statuses that mean that the engine lacks the variant.
 */
async function variantConfig(
  engine: Engine,
  name: string,
  platform: string | undefined,
  lacking: readonly number[],
): Promise<Dockerode.ImageInspectInfo['Config'] | undefined> {
  const request = { query: { platform }, body: { Image: name, Cmd: ['true'], HostConfig: { NetworkMode: 'none' } } }
  const created = await engine.call<{ Id: string }>('POST', '/containers/create', request).catch(ignoreStatuses(...lacking))
  if (created === undefined) return undefined
  try {
    return (await engine.read<Pick<Dockerode.ImageInspectInfo, 'Config'>>(`/containers/${created.Id}/json`)).Config
  } finally {
    // A prune may be removing it too.
    await engine.call('DELETE', `/containers/${created.Id}`, { query: { v: true } }).catch(ignoreStatuses(404, 409))
  }
}
