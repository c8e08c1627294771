import { setTimeout as sleep } from 'node:timers/promises'
import { createPeer } from 'skein'

const peer = await createPeer()
async function resize(_, size) {
  while (size === 720 && (await videos.list()).items[0].progress !== 50) await sleep(20)
}
// recipe queues/progress: videos.work
console.log(progress, logs.join())
await peer.stop()
