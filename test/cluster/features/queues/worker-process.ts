/**
 * A node:cluster worker, as pm2 also starts them, that creates its own peer at the address in LISTEN. Sends the primary its
 * address, or the error code if it cannot start.
 */
import { createPeer } from '../../../../lib/index.js'

const { LISTEN: listen = '127.0.0.1:0' } = process.env
try {
  const peer = await createPeer({ listen })
  process.send?.(peer.address)
  process.once('disconnect', () => void peer.stop().then(() => process.exit()))
} catch (error) {
  process.send?.((error as { code?: string }).code ?? String(error))
  process.disconnect?.()
}
