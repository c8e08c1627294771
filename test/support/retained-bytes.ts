import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')
const collect: () => void = runInNewContext('gc')

/** The heap and the buffers after garbage collection. Weak references and finalizers need a turn of the event loop in between. */
export async function retainedBytes(): Promise<number> {
  for (let round = 0; round < 2; round++) {
    await setImmediate()
    collect()
  }
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}
