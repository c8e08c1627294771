/** Decides whether BuildKit or Docker's classic builder builds a Dockerfile, and when to fall back to the classic one. Pure. */
import type { BaseImage, DockerfileInfo } from '../../../../model/data/dockerfile.js'
import type { BuildSettings } from '../../../../model/data/image-build.js'
import { type EngineVersion, isPodman, minorOf } from '../engine.js'

/** Docker 23 (API 1.42) is the first whose own parser knows heredocs. */
const heredocMinor = 42

/** @throws {Error} if no builder of this engine would build the file as it is written */
export function chooseBuilder(
  { buildKitSyntax, hasHeredoc, frontend }: DockerfileInfo,
  { network = 'default' }: BuildSettings,
  version: EngineVersion,
): 'buildkit' | 'classic' {
  // Podman has one builder, which understands BuildKit's syntax or refuses it.
  if (isPodman(version)) return 'classic'
  const hasOwnNetwork = !['default', 'host', 'none'].includes(network)
  if (hasOwnNetwork && buildKitSyntax !== undefined)
    throw new Error(`${buildKitSyntax} needs BuildKit, which cannot join the network ${network}; use default, host or none`)
  if (hasHeredoc && frontend === undefined && minorOf(version.ApiVersion) < heredocMinor)
    throw new Error(
      `Docker ${version.Version} knows no heredocs; install Docker 23 or later, or begin the file with \`# syntax=docker/dockerfile:1\` where Docker Hub can be reached`,
    )
  return hasOwnNetwork ? 'classic' : 'buildkit'
}

/**
 * Whether the classic builder gets a file that BuildKit failed to build. A failed command would fail again, unless it wrote to
 * /etc/hosts or /etc/resolv.conf, which only BuildKit mounts read-only, or looked for /.dockerenv, which BuildKit omits.
 */
export function mayRetryClassic({ buildKitSyntax }: DockerfileInfo, failure: string, output: readonly string[]): boolean {
  if (buildKitSyntax !== undefined) return false
  return !/exit code: \d+/.test(failure) || output.some((line) => /read-only file system|\/\.dockerenv/i.test(line))
}

/** The arguments that BuildKit sets by itself, as far as the file asks for them. The classic builder would leave them empty. */
export function platformArgs(
  { openArgs }: DockerfileInfo,
  { platform }: BuildSettings,
  { Os = 'linux', Arch = '' }: EngineVersion,
): Readonly<Record<string, string>> {
  const argsOf = (prefix: string, platform: string): (readonly [string, string])[] => {
    const [OS = '', ARCH = '', VARIANT = ''] = platform.split('/')
    return Object.entries({ PLATFORM: platform, OS, ARCH, VARIANT }).map(([name, value]) => [prefix + name, value])
  }
  const all = [...argsOf('BUILD', `${Os}/${Arch}`), ...argsOf('TARGET', platform ?? `${Os}/${Arch}`)]
  return Object.fromEntries(all.filter(([name]) => openArgs.includes(name)))
}

/** Undefined stands for the engine's own platform. */
export function platformOf({ platform }: BaseImage, settings: BuildSettings): string | undefined {
  if (platform === undefined || platform.includes('TARGET')) return settings.platform
  return platform.includes('$') ? undefined : platform
}
