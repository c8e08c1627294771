import { release } from 'node:os'
import { ownSoftware } from '../../../model/level.js'

/** The versions and the size of this process. */
export function processInfo(): Record<string, string | number> {
  return {
    skein: ownSoftware.version,
    node: process.versions.node,
    platform: `${process.platform} ${release()} ${process.arch}`,
    uptimeSeconds: Math.round(process.uptime()),
    rssBytes: process.memoryUsage.rss(),
  }
}
