// Gives each key one owner among the instances. The owner holds a lock, and publishes its address in an ephemeral key.
// Both expire with the process's default lease, so do not pass `leaseMs`.
import { setTimeout as sleep } from 'node:timers/promises'

/** `open(key, { signal, fence })` loads a room, and returns an object with `isBusy()` and a `close()` that may be repeated. */
export function createOwners(cluster, { prefix, address, open, onError, onStop = cluster.onStop, idleMs = 30_000 }) {
  if (/\/\/(0\.0\.0\.0|\[::\]):/.test(address)) throw new Error(`other instances cannot reach the address ${address}`)
  const held = new Map()
  const draining = new AbortController()
  onStop(drain) // the rooms are saved while their locks still hold, and the cluster still has a quorum

  async function hold(key, entry, ifVersion, opened) {
    const lock = await cluster.locks.tryAcquire(prefix + key)
    if (!lock) return await sleep(50)
    const { name, signal, fence } = lock
    const ended = AbortSignal.any([signal, draining.signal, entry.releasing.signal])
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
      if (room) await close(room, signal).catch(onError)
      if (version !== undefined) await cluster.kv.delete(name, { ifVersion: version }).catch(() => {})
      await lock.release()
    }
  }

  /** The room or the owner's address, or else what is needed to become the owner. */
  async function locate(key) {
    const own = held.get(key)
    if (own?.room && !own.signal.aborted && !own.releasing.signal.aborted) {
      own.isUsed = true
      return { found: { room: own.room } }
    }
    if (own) return { isChanging: true } // the room is opening or closing
    const { value, keyVersion } = await cluster.kv.read(prefix + key)
    const owner = value && Buffer.from(value).toString()
    // This instance's own address is left over from a failed write or an earlier process. Opening the room replaces it.
    return owner && owner !== address ? { found: { address: owner } } : { owner, keyVersion, isChanging: held.has(key) }
  }

  /** Resolves with `{ room }` on the owner, and with `{ address }` elsewhere. A key without an owner is opened here. */
  async function find(key, { opens = true, waitMs = 15_000 } = {}) {
    const deadline = performance.now() + waitMs
    for (;;) {
      const { found, isChanging, owner, keyVersion } = await locate(key)
      if (found || !(isChanging || opens)) return found
      if (!isChanging && draining.signal.aborted) throw new Error(`${key} is unavailable, because this instance is stopping`)
      if (performance.now() > deadline) {
        const hint = `: another instance has published the address ${address}; give each one its own`
        throw new Error(`${key} is unavailable${owner ? hint : ''}`)
      }
      await (isChanging || held.has(key) ? sleep(20) : take(key, keyVersion))
    }
  }

  /** Resolves when the room is open here, or another instance was faster. */
  function take(key, keyVersion) {
    const entry = { releasing: new AbortController() }
    held.set(key, entry)
    return new Promise((resolve, reject) => {
      entry.done = hold(key, entry, keyVersion, resolve)
        .finally(() => held.delete(key))
        .then(resolve, (error) => {
          onError(error)
          reject(error)
        })
    })
  }

  /** Like `find`, but opens nothing. Resolves with undefined if the key has no owner. */
  function lookUp(key) {
    return find(key, { opens: false })
  }

  /** Closes the room and frees its lock, if this instance is its owner. */
  async function release(key) {
    const entry = held.get(key)
    entry?.releasing.abort()
    await entry?.done
  }

  /** Closes all rooms, and opens no more. `find` still gives the addresses of other owners. */
  async function drain() {
    draining.abort()
    await Promise.all([...held.values()].map(({ done }) => done))
  }
  return { find, lookUp, release, drain }
}

/** A save can fail when many rooms save at once, or the leader changes. It is repeated while the room still has its lock. */
async function close(room, signal) {
  for (;;) {
    try {
      return await room.close()
    } catch (error) {
      if (!/^ERR_SKEIN_(BUSY|OUTCOME_UNKNOWN|NO_QUORUM|TIMEOUT)$/.test(error?.code) || signal.aborted) throw error
      await sleep(Math.random() * 1000)
    }
  }
}

/** The address has changed since `find` read it, so `find` looks again. */
function unlessConflict(error) {
  if (error.code !== 'ERR_SKEIN_VERSION_CONFLICT') throw error
}
