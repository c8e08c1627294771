/** Imports the package of one release, starts a peer, and prints what both cost. It loads nothing else. */
import type * as skein from '../../lib/index.js'

const usedMs = (): number => (process.cpuUsage().user + process.cpuUsage().system) / 1_000
const [beganMs, usedBeforeMs] = [performance.now(), usedMs()]
const { createPeer }: typeof skein = await import(process.argv[2] ?? '')
const peer = await createPeer()
console.log(JSON.stringify({ wallMs: performance.now() - beganMs, cpuMs: usedMs() - usedBeforeMs }))
await peer.stop()
