/** Imports the package of one release, starts a peer, and prints what both cost. It loads nothing else before it has measured. */
import type * as skein from '../../lib/index.js'

export interface StartCosts {
  readonly importCpuMs: number
  readonly wallMs: number
  readonly cpuMs: number
  readonly heapMegabytes: number
}

const usedMs = (): number => (process.cpuUsage().user + process.cpuUsage().system) / 1_000
const [beganMs, usedBeforeMs] = [performance.now(), usedMs()]
const { createPeer }: typeof skein = await import(process.argv[2] ?? '')
const importCpuMs = usedMs() - usedBeforeMs
const peer = await createPeer()
const [wallMs, cpuMs] = [performance.now() - beganMs, usedMs() - usedBeforeMs]
// As a flag of the process, this would invalidate the code cache of Node's own modules.
const [{ setFlagsFromString }, { runInNewContext }] = [await import('node:v8'), await import('node:vm')]
setFlagsFromString('--expose-gc')
runInNewContext('gc()')
const costs: StartCosts = { importCpuMs, wallMs, cpuMs, heapMegabytes: process.memoryUsage().heapUsed / 1e6 }
console.log(JSON.stringify(costs))
await peer.stop()
