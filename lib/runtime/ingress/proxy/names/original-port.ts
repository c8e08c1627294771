/**
 * Finds the original destination of a connection that iptables has redirected to the proxy. Node cannot read SO_ORIGINAL_DST, so
 * this reads Linux's tables in /proc.
 */
import { readFile } from 'node:fs/promises'
import { endianness } from 'node:os'
import type { VirtualPort } from './rules.js'

/** The client's side of a connection. */
type Source = VirtualPort

/** The state of a socket whose connection is over. A new connection may have the same source port. */
const timeWait = '06'

/** Each read walks a hash table of the kernel, which takes milliseconds. Clients that arrive during a read share the next read. */
export class OriginalPorts {
  readonly #waiting = new Map<string, Promise<string>>()
  #queue: Promise<unknown> = Promise.resolve()

  /** Asks connection tracking. Some kernels, such as Ubuntu's, are built without this file. */
  async tracked(from: Source, listener: Omit<VirtualPort, 'protocol'>): Promise<VirtualPort | undefined> {
    const table = await this.#read('/proc/net/nf_conntrack')
    const reply = ` src=${listener.address} dst=${from.address} sport=${listener.port} dport=${from.port} `
    const line = linesWith(table, reply).find((each) => each.includes(` ${from.protocol} `))
    const [, address, port] = / dst=(\S+) sport=\d+ dport=(\d+)/.exec(line ?? '') ?? []
    return address === undefined ? undefined : { protocol: from.protocol, address, port: Number(port) }
  }

  /** The destinations of the connected sockets with this source, in the network namespace of the process `pid`. */
  async connected({ protocol, address, port }: Source, pid: number): Promise<readonly VirtualPort[]> {
    const local = `${inHostOrder(Buffer.from(address.split('.').map(Number))).toString('hex')}:${port.toString(16).padStart(4, '0')} `
    // Java connects to IPv4 addresses from IPv6 sockets.
    const tables = await Promise.all(['', '6'].map((family) => this.#read(`/proc/${pid}/net/${protocol}${family}`)))
    return linesWith(tables.join(''), local.toUpperCase()).flatMap((line) => {
      const [, own, host = '', number = '', state] = /(\w{8}:\w{4} )\w*(\w{8}):(\w{4}) (\w\w) /.exec(line) ?? []
      if (own?.toLowerCase() !== local || state === timeWait) return []
      return { protocol, address: inHostOrder(Buffer.from(host, 'hex')).join('.'), port: Number.parseInt(number, 16) }
    })
  }

  #read(path: string): Promise<string> {
    const waiting = this.#waiting.get(path)
    if (waiting !== undefined) return waiting
    const read = this.#queue.then(() => {
      this.#waiting.delete(path)
      return readFile(path, 'latin1').catch(() => '') // no such table, or the process has ended
    })
    this.#waiting.set(path, read)
    this.#queue = read.then(() => undefined)
    return read
  }
}

function linesWith(table: string, text: string): readonly string[] {
  const lines: string[] = []
  for (let at = table.indexOf(text); at >= 0; at = table.indexOf(text, at + 1))
    lines.push(table.slice(table.lastIndexOf('\n', at) + 1, table.indexOf('\n', at)))
  return lines
}

function inHostOrder(address: Buffer): Buffer {
  return endianness() === 'LE' ? address.reverse() : address
}
