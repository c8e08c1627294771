/** Chooses the V8 flags of the proxy's process. */
import { spawnSync } from 'node:child_process'

/** V8 would keep the young generation small, and collect it often. 16 MiB saves a quarter of a request's CPU time. */
const youngFlag = '--min-semi-space-size=16'
/** Without these flags, the buffers of a transfer trigger one full collection after another. */
const transferFlags = [
  '--initial-old-space-size=128',
  // V8 would still collect after every 64 MiB of buffers. Not every version has this flag.
  '--external-memory-accounted-in-global-limit',
]
/** Up to this size, a machine or container has no memory to spare for uncollected garbage. */
const smallMachineBytes = 2 * 1024 ** 3

/** @param node The path of the Node that will run the proxy. */
export function heapFlagsFor(node: string, memoryBytes: number): readonly string[] {
  if (memoryBytes <= smallMachineBytes) return [youngFlag]
  return [youngFlag, ...transferFlags.filter((flag) => accepts(node, flag))]
}

/** Node exits on an unknown flag. With `--version` it checks the flags without starting V8, which takes a few milliseconds. */
function accepts(node: string, flag: string): boolean {
  return spawnSync(node, [flag, '--version'], { stdio: 'ignore', timeout: 1_000, windowsHide: true }).status === 0
}
