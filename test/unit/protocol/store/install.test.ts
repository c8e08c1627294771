/** Tests how a store with large tables installs a snapshot from the leader, which it reads twice. */
import t from 'tap'
import { snapshotChunks } from '../../../../lib/protocol/store/snapshot.js'
import type { Store } from '../../../../lib/protocol/store/store.js'
import type { Tables } from '../../../../lib/protocol/store/tables.js'
import { found, openHarness, put, service } from './harness.js'

const bytesOf = (store: Store): Buffer => Buffer.concat([...snapshotChunks(store.view() as Tables)])

async function open(keys: number): Promise<Store> {
  const { store } = await openHarness()
  await store.submit([found, ...service('service00001', 'web', 1)], { by: 'client' })
  for (let key = 0; key < keys; key++) await store.submit([put(`key${key}`, 'v'.repeat(1_000_000))], { by: 'client' })
  return store
}

/** Installs the bytes of each pass, and records what a reader and a listener would see at its start. */
function install(store: Store, index: number, passes: readonly Uint8Array[]) {
  const seen: string[] = []
  store.onChange(() => seen.push(`notified of ${[...store.view().keys('')].length} keys`))
  let pass = 0
  async function* read(): AsyncGenerator<Uint8Array> {
    const view = store.view()
    seen.push(
      `${view.keysBytes > 0 ? 'keys' : 'no keys'}, ${view.serviceByName('web')?.spec.name}, reads ${store.reloading ? 'wait' : 'go on'}`,
    )
    yield passes[pass++] as Uint8Array
  }
  return { seen, done: store.install(read, { index }) }
}

const leader = await open(6)
const snapshot = bytesOf(leader)

t.test('the old keys are dropped between the two passes, and listeners hear only of the result', async (t) => {
  const store = await open(5)
  const { seen, done } = install(store, leader.appliedIndex, [snapshot, snapshot])
  await done
  t.same(seen, ['keys, web, reads go on', 'no keys, web, reads wait', 'notified of 6 keys'])
  t.ok(bytesOf(store).equals(snapshot))
  t.equal(store.view().weighedBytes, leader.view().weighedBytes)
  t.equal(store.reloading, undefined)
})

t.test('a damaged snapshot changes nothing', async (t) => {
  const store = await open(5)
  const before = bytesOf(store)
  await t.rejects(install(store, leader.appliedIndex, [snapshot.subarray(0, -3)]).done, { code: 'ERR_SKEIN_BAD_MESSAGE' })
  t.ok(bytesOf(store).equals(before))
  t.equal(store.reloading, undefined)
})

t.test('if the second pass fails, reads are sent elsewhere', async (t) => {
  const store = await open(5)
  await t.rejects(install(store, leader.appliedIndex, [snapshot, snapshot.subarray(0, -3)]).done)
  await t.rejects(async () => await store.reloading, { code: 'ERR_SKEIN_STOPPED' })
})
