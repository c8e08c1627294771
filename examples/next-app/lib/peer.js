// lib/peer.js
import { createPeer } from 'skein'

export function getPeer() {
  const { NODE_ENV, SKEIN_JOIN: join, SKEIN_LISTEN: listen, SKEIN_DIR: dir = '.skein' } = process.env
  if (!join && NODE_ENV !== 'development') throw new Error('Set SKEIN_JOIN')
  globalThis.skein ??= createPeer(join ? { join, listen, dir, expect: 3 } : { dir })
  return globalThis.skein
}
