/** Finds the disk of images and container layers. With containerd's image store, Docker's `data-root` does not move them. */
import { readFile, stat } from 'node:fs/promises'

export interface StoreInfo {
  readonly DockerRootDir: string
  readonly DriverStatus?: readonly (readonly string[])[] | null
  readonly Containerd?: { readonly Address?: string } | null
}

/** A containerd that the engine starts itself listens elsewhere, and keeps its files below `data-root`. */
const systemSocket = /^(?:\/var)?\/run\/containerd\/containerd\.sock$/

/** @param config The text of containerd's config.toml. Pure. */
export function containerdDirOf({ DriverStatus, Containerd }: StoreInfo, config: string): string | undefined {
  const usesStore = DriverStatus?.some(([key, value]) => key === 'driver-type' && value?.startsWith('io.containerd.snapshotter'))
  if (!usesStore || !systemSocket.test(Containerd?.Address ?? '')) return undefined
  const [topLevel = ''] = config.split(/^\s*\[/m)
  return /^\s*root\s*=\s*["'](\/[^"']*)["']/m.exec(topLevel)?.[1] ?? '/var/lib/containerd'
}

/** containerd's directory, if the engine uses it and it is on another disk than `data-root`. */
export async function separateLayersDir(info: StoreInfo): Promise<string | undefined> {
  const config = await readFile('/etc/containerd/config.toml', 'utf8').catch(() => '') // containerd needs no file
  const dir = containerdDirOf(info, config)
  if (dir === undefined) return undefined
  // Neither is visible if the engine runs in a virtual machine, or the peer in a container.
  const [own, root] = await Promise.all([dir, info.DockerRootDir].map((path) => stat(path).catch(() => undefined)))
  return own !== undefined && root !== undefined && own.dev !== root.dev ? dir : undefined
}
