import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { hostname } from 'node:os'

const bootFile = '/proc/sys/kernel/random/boot_id'

/**
 * An id that all processes on one host share until it reboots. It hashes both the host name and the boot id, because many hosts
 * share a name such as `ubuntu`, and a container shares the boot id of its host. Only Linux has a boot id.
 */
export function machineId(name = hostname()): string {
  const boot = existsSync(bootFile) ? readFileSync(bootFile, 'utf8') : ''
  return createHash('sha256').update(`${boot} ${name}`).digest('base64url')
}
