import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { silentLogger } from '../../lib/base/logger.js'
import { createPeer, type Peer, type PeerOptions } from '../../lib/index.js'

/** What these tests use of tap. */
export interface Teardown {
  teardown(act: () => unknown): void
}

/** Elections in tens of milliseconds: these tests wait for events, and this makes them come soon. */
export const quick = { tickMs: 20, electionTicks: 10 }

/** A directory of its own, removed after the test. */
export function freshDir(t: Teardown): string {
  const dir = mkdtempSync(join(tmpdir(), 'skein-test-'))
  t.teardown(() => rmSync(dir, { recursive: true, force: true, maxRetries: 5 }))
  return dir
}

/**
 * Free ports, for addresses that must be known in advance. They are below the ephemeral range, so that other tests and their
 * connections do not take them meanwhile.
 */
export async function freePorts(count: number): Promise<readonly number[]> {
  const ports = new Set<number>()
  while (ports.size < count) {
    const port = 10_000 + Math.floor(Math.random() * 20_000)
    const server = createServer().listen(port, '127.0.0.1')
    const isFree = await once(server, 'listening').then(
      () => true,
      () => false, // somebody listens there
    )
    if (!isFree) continue
    server.close()
    await once(server, 'close')
    ports.add(port)
  }
  return [...ports]
}

/** A peer that is stopped after the test. */
export async function startPeer(t: Teardown, options: PeerOptions): Promise<Peer> {
  const peer = await createPeer({ timing: quick, logger: silentLogger, ...options })
  t.teardown(() => peer.stop())
  return peer
}

/** A timeout that is generous even on a busy machine. */
export const patienceMs = 60_000

/** Polls until the condition holds. @throws after a minute, with the last error or answer */
export async function eventually<T>(what: string, ask: () => Promise<T>): Promise<NonNullable<T>> {
  const endMs = performance.now() + patienceMs
  let last: unknown
  while (performance.now() < endMs) {
    try {
      const answer = await ask()
      if (answer) return answer
      last = answer
    } catch (error) {
      last = error
    }
    // Most questions are calls to a cluster, so a long wait asks less often.
    const waitedMs = performance.now() - (endMs - patienceMs)
    await new Promise((resolve) => setTimeout(resolve, Math.min(100, 20 + waitedMs / 50)))
  }
  throw new Error(`not within ${patienceMs} ms: ${what}; last: ${String(last)}`, { cause: last })
}
