import { release } from 'node:os'
import { ownSoftware } from '../../../model/level.js'

/** The versions, platform, uptime and memory use of this process, for a bug report. */
export function processInfo(): Record<string, string | number> {
  return {
    skein: ownSoftware.version,
    node: process.versions.node,
    platform: `${process.platform} ${release()} ${process.arch}`,
    uptimeSeconds: Math.round(process.uptime()),
    rssBytes: process.memoryUsage.rss(),
  }
}
