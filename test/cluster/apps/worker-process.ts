/** A worker of node:cluster, as pm2 starts them too: a peer of its own, at the address in LISTEN. Sends its address, or the code of the refusal. */
import { createPeer } from '../../../lib/index.js'

const { LISTEN: listen = '127.0.0.1:0' } = process.env
try {
  const peer = await createPeer({ listen })
  process.send?.(peer.address)
  process.once('disconnect', () => void peer.stop().then(() => process.exit()))
} catch (error) {
  process.send?.((error as { code?: string }).code ?? String(error))
  process.disconnect()
}
