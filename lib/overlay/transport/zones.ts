import { networkInterfaces } from 'node:os'

const zoneForm = /:[^%]*%(.+)$/

/**
 * Returns the zone of an address like `fe80::1%eth0` if this machine has no such interface, or else undefined. Node ignores an
 * unknown zone and might reach a different host with that address on another network.
 */
export function foreignZone(host: string, networks: () => object = networkInterfaces): string | undefined {
  const zone = zoneForm.exec(host)?.[1]
  return zone === undefined || Object.hasOwn(networks(), zone) ? undefined : zone
}
