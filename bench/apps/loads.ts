import type { Cluster } from '../../lib/index.js'
import { keys, valueBytes } from '../raft/target.js'

export interface PutLoad {
  readonly clients: number
  readonly forMs: number
}

/** Each client waits for its answer before it puts again. */
export async function putsPerSecond(
  put: (key: string, value: Uint8Array) => Promise<unknown>,
  { clients, forMs }: PutLoad,
): Promise<number> {
  const [value, beganMs] = [Buffer.alloc(valueBytes, 'v'), performance.now()]
  let done = 0
  const client = async (): Promise<void> => {
    for (; performance.now() < beganMs + forMs; done++) await put(`key-${Math.floor(Math.random() * keys)}`, value)
  }
  await Promise.all(Array.from({ length: clients }, client))
  return (done * 1_000) / (performance.now() - beganMs)
}

export async function lockTimesMs({ locks }: Cluster, count: number): Promise<number[]> {
  const times: number[] = []
  while (times.length < count) {
    const beganMs = performance.now()
    await (await locks.acquire('bench')).release()
    times.push(performance.now() - beganMs)
  }
  return times
}
