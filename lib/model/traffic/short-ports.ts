/** Compose's short form of ports. The CLI's flags import this file, so it does not load valibot. */
import { isIP } from 'node:net'
import type { SkeinError } from '../../base/errors.js'
import { specError } from '../spec-error.js'
import type { Port } from './port.js'

/** Ports of one service, with ranges expanded. Each published port is a socket on every node. */
export const portsMax = 1024

const shortForm = /^(?:(?:\[?([0-9a-f.:]{0,45})\]?:)?(\d{1,9}(?:-\d{1,9})?)?:)?(\d{1,9}(?:-\d{1,9})?)(?:\/([a-z]{1,8}))?$/

/**
 * Reads `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`, where both ports may be ranges.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
export function parsePorts(input: string | number, path = 'ports'): readonly Port[] {
  const got = String(input).slice(0, 128)
  const expected = (what: string): SkeinError => specError(`expected ${what}, got ${JSON.stringify(got)}`, { path, got })
  const rangeOf = (range: string, lowest: number): readonly number[] => {
    const [from = 0, to = from] = range.split('-').map(Number)
    if (from < lowest || to > 65_535) throw expected('ports from 1 to 65535')
    if (to < from || to - from >= portsMax) throw expected(`a rising range of at most ${portsMax} ports`)
    return Array.from({ length: to - from + 1 }, (_, index) => from + index)
  }
  const [, address, outside, inside, protocol] = shortForm.exec(got.toLowerCase()) ?? []
  if (inside === undefined) throw expected('[[ADDRESS:]PUBLISHED:]TARGET[/udp], such as 8080:80 or 127.0.0.1:5353:53/udp')
  if (protocol !== undefined && protocol !== 'tcp' && protocol !== 'udp') throw expected('the protocol tcp or udp')
  if (address && isIP(address) === 0) throw expected('an IP address before the ports')
  const targets = rangeOf(inside, 1)
  const published = outside === undefined ? undefined : rangeOf(outside, 0)
  if (published && targets.length > 1 && targets.length !== published.length) throw expected('two ranges of the same length')
  return (published ?? targets).map((port, index) => ({
    target: targets[index] ?? (targets[0] as number),
    ...(published && { published: port }),
    ...(protocol && { protocol }),
    ...(address && { address }),
  }))
}
