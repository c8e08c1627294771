import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { hostname } from 'node:os'

const bootFile = '/proc/sys/kernel/random/boot_id'

/**
 * Equal for the processes of one machine until it reboots. Many machines share a host name such as `ubuntu`, and a container shares
 * the boot id of its host, so both count. Only Linux has a boot id.
 */
export function machineId(name = hostname()): string {
  const boot = existsSync(bootFile) ? readFileSync(bootFile, 'utf8') : ''
  return createHash('sha256').update(`${boot} ${name}`).digest('base64url')
}
