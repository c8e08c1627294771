import type { Storage } from '../../base/storage/storage.js'

/** A view of `storage` whose `close` does nothing. The peer closes the real storage after all its users have stopped. */
export function sharedStorage(storage: Storage): Storage {
  return {
    get: (key) => storage.get(key),
    range: (range) => storage.range(range),
    batch: (writes, options) => storage.batch(writes, options),
    close: () => Promise.resolve(),
    [Symbol.asyncDispose]: () => Promise.resolve(),
  }
}
