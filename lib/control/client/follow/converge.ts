/** The result of `services.converge`. */
import type { Followed, Progress } from '../../../protocol/contract/watch.js'

/** Yields the progress of one goal. @throws the error with which the goal fails */
export async function* progressOf(updates: AsyncIterable<Followed>): AsyncGenerator<Progress> {
  for await (const followed of updates) {
    if (followed.state === 'failed') throw followed.error
    yield followed.progress
  }
}

/**
 * Makes `await` wait for the end, where it would otherwise report success at once. The awaited value yields the last progress,
 * so a program that awaits first and iterates afterwards still works.
 */
export function awaitable(steps: AsyncGenerator<Progress>): AsyncIterable<Progress> {
  let ended: Promise<AsyncIterable<Progress>> | undefined
  const then: Promise<AsyncIterable<Progress>>['then'] = (resolve, reject) => {
    ended ??= lastOf(steps)
    return ended.then(resolve, reject)
  }
  return Object.assign(steps, { then })
}

async function lastOf(steps: AsyncIterable<Progress>): Promise<AsyncIterable<Progress>> {
  let last: Progress | undefined
  for await (const step of steps) last = step
  return (async function* () {
    if (last !== undefined) yield last
  })()
}
