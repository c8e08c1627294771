const listenersByPromise = new WeakMap<Promise<unknown>, Set<() => void>>()

/** Races `work` against a long-lived promise. `Promise.race` would retain every race and its result until that promise settles. */
export function raceLasting<Work, Lasting>(work: Work, lasting: Promise<Lasting>): Promise<Awaited<Work | Lasting>> {
  const settled = Promise.withResolvers<void>()
  const listeners = listenersOf(lasting).add(settled.resolve)
  const race = Promise.race([work, settled.promise.then(() => lasting)])
  const unsubscribe = (): boolean => listeners.delete(settled.resolve)
  race.then(unsubscribe, unsubscribe)
  return race
}

function listenersOf(promise: Promise<unknown>): Set<() => void> {
  const known = listenersByPromise.get(promise)
  if (known !== undefined) return known
  const listeners = new Set<() => void>()
  const notify = (): void => {
    listenersByPromise.delete(promise)
    for (const listener of listeners) listener()
  }
  listenersByPromise.set(promise, listeners)
  promise.then(notify, notify)
  return listeners
}
