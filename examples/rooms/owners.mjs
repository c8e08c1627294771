// Gives each key one owner among the instances. The owner holds a lock, and publishes its address in an ephemeral key.
// Both expire with the process's default lease, so do not pass `leaseMs`.
import { setTimeout as sleep } from 'node:timers/promises'

/** `open(key, { signal, fence })` loads a room, and returns an object with `isBusy()` and `close()`. */
export function createOwners(cluster, { prefix, address, open, onError, idleMs = 30_000 }) {
  const held = new Map()
  const draining = new AbortController()

  async function hold(key, entry, ifVersion, opened) {
    const lock = await cluster.locks.tryAcquire(prefix + key)
    if (!lock) return await sleep(50)
    const { name, signal, fence } = lock
    const ended = AbortSignal.any([signal, draining.signal])
    let version, room
    try {
      // Without the condition, a delayed write could hide the address of a later owner.
      version = await cluster.kv.put(name, address, { ephemeral: true, ifVersion }).catch(unlessConflict)
      if (version === undefined || ended.aborted) return
      room = await open(key, { signal, fence })
      Object.assign(entry, { room, signal })
      opened()
      do {
        entry.isUsed = false
        await sleep(idleMs, undefined, { signal: ended }).catch(() => {})
      } while (!ended.aborted && (entry.isUsed || room.isBusy()))
    } finally {
      entry.room = undefined
      try {
        await room?.close()
      } catch (error) {
        onError(error)
      }
      if (version !== undefined) await cluster.kv.delete(name, { ifVersion: version }).catch(() => {})
      await lock.release()
    }
  }

  /** Resolves with `{ room }` on the owner, and with `{ address }` elsewhere. A key without an owner is opened here. */
  async function find(key) {
    const deadline = performance.now() + 15_000
    while (!draining.signal.aborted && performance.now() < deadline) {
      const own = held.get(key)
      if (own?.room && !own.signal.aborted) {
        own.isUsed = true
        return { room: own.room }
      }
      if (own) {
        await sleep(20) // the room is opening or closing
        continue
      }
      const { value, keyVersion } = await cluster.kv.read(prefix + key)
      const owner = value && Buffer.from(value).toString()
      // This instance's own address is left over from a failed write or an earlier process. Opening the room replaces it.
      if (owner && owner !== address) return { address: owner }
      if (held.has(key) || draining.signal.aborted) continue
      const entry = {}
      held.set(key, entry)
      await new Promise((resolve, reject) => {
        entry.done = hold(key, entry, keyVersion, resolve)
          .finally(() => held.delete(key))
          .then(resolve, (error) => {
            onError(error)
            reject(error)
          })
      })
    }
    throw new Error(`${key} is unavailable`)
  }

  /** Closes all rooms, and opens no more. */
  async function drain() {
    draining.abort()
    await Promise.all([...held.values()].map(({ done }) => done))
  }
  return { find, drain }
}

/** The address has changed since `find` read it, so `find` looks again. */
function unlessConflict(error) {
  if (error.code !== 'ERR_SKEIN_VERSION_CONFLICT') throw error
}
