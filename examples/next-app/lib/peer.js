// lib/peer.js
import { createPeer } from 'skein'

export function getPeer() {
  const { NODE_ENV, FIRST_DEPLOY, SKEIN_JOIN: join, SKEIN_LISTEN: listen, SKEIN_DIR: dir = '.skein' } = process.env
  if (!join && NODE_ENV !== 'development') throw new Error('Set SKEIN_JOIN')
  globalThis.skein ??= createPeer(join ? { join, listen, dir, expect: FIRST_DEPLOY === '1' ? 3 : undefined } : { dir })
  return globalThis.skein
}
