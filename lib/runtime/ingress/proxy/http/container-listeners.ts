/**
 * Finds the TCP ports on which a container listens, to explain a refused connection. It reads the host's /proc, so the image
 * needs no tools.
 */
import { readdir, readFile } from 'node:fs/promises'
import { type TaskPort, variableOf } from '../../../../model/traffic/port.js'

export interface ListeningPort {
  readonly port: number
  readonly isLoopback: boolean
}

/** 127.0.0.0/8, the same mapped to IPv6, and ::1, in little-endian words. */
const loopback = /^(?:(?:0{16}FFFF0000)?\w{6}7F|0{24}01000000)$/
/** 127.0.0.11, where the engine's own DNS server listens. */
const engineResolver = '0B00007F'

/** Empty if no process of the container is visible. */
export async function listenersOfContainer(task: string, address: string): Promise<readonly ListeningPort[]> {
  // A process may end meanwhile, or belong to another user.
  const read = (pid: string, file: string): Promise<string> => readFile(`/proc/${pid}/${file}`, 'latin1').catch(() => '')
  let found: string | undefined
  for (const pid of (await readdir('/proc').catch(() => [])).filter((name) => /^\d+$/.test(name))) {
    if (!(await read(pid, 'net/fib_trie')).replace(/\s+/g, ' ').includes(` ${address} /32 host LOCAL`)) continue
    found = pid
    // Two engines of one host may give out the same address.
    if ((await read(pid, 'environ')).includes(task)) break
  }
  return found === undefined ? [] : parseListeners((await read(found, 'net/tcp')) + (await read(found, 'net/tcp6')))
}

/** Reads the rows of /proc/net/tcp in state 0A, LISTEN. */
export function parseListeners(table: string): readonly ListeningPort[] {
  return [...table.matchAll(/^ *\d+: (\w+):(\w{4}) \S+ 0A /gm)]
    .filter(([, address]) => address !== engineResolver)
    .map(([, address = '', port = '']) => ({ port: Number.parseInt(port, 16), isLoopback: loopback.test(address) }))
}

/** Explains a refused connection to the port with this number. */
export function describeRefusedPort(port: TaskPort, number: number, listening: readonly ListeningPort[]): string {
  if (listening.some((each) => each.port === number && each.isLoopback))
    return `the app is bound to localhost (127.0.0.1:${number}) inside its container; make it listen on 0.0.0.0`
  const message = `nobody listens on port ${number}`
  if (listening.length > 0)
    return `${message}; the container listens on ${[...new Set(listening.map((each) => each.port))].join(', ')}`
  return port.target === undefined ? `${message}; the app must listen on the port in $${variableOf(port)}` : message
}
