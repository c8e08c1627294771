/** Basic helpers for tests that run real peers in real time. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { silentLogger } from '../../lib/base/logger.js'
import { systemClock } from '../../lib/base/system.js'
import type { Peer, PeerOptions } from '../../lib/index.js'
import { createPeerOver } from '../../lib/peer/peer.js'
import { eventuallyBy } from './eventually.js'
import { freePort } from './ports.js'

/** What these tests use of tap. */
export interface Teardown {
  teardown(action: () => unknown): void
}

/** A directory of its own, removed after the test. */
export function freshDir(t: Teardown): string {
  const dir = mkdtempSync(join(tmpdir(), 'skein-test-'))
  t.teardown(() => rmSync(dir, { recursive: true, force: true, maxRetries: 5 }))
  return dir
}

/** A peer that is stopped after the test. */
export async function startPeer(t: Teardown, options: PeerOptions): Promise<Peer> {
  const peer = await createPeer({ logger: silentLogger, ...options })
  t.teardown(() => peer.stop())
  return peer
}

/**
 * Creates a peer, giving a new data directory a port from `freePort`. Such a peer reuses its port after a restart, and the kernel
 * could meanwhile give a port that it had assigned itself to another test.
 */
export async function createPeer(options: PeerOptions = {}): Promise<Peer> {
  const { dir, listen, expect } = options
  const needsPort = dir !== undefined && listen === undefined && expect === undefined && !existsSync(join(dir, 'identity.json'))
  return await createPeerOver({}, needsPort ? { ...options, listen: `127.0.0.1:${await freePort()}` } : options)
}

/** Polls a condition until it holds, and resolves to its value. Rejects with the given description on timeout. */
export const eventually = eventuallyBy(systemClock)
