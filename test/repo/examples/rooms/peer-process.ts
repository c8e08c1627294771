/** An instance for rooms-stop.test.ts. It sends the round numbers that it has loaded, and saves its own only when it stops. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { createPeer } from '../../../../lib/index.js'

const example = (file: string) => import(new URL(`../../../../../examples/rooms/${file}`, import.meta.url).href)
const [{ createOwners }, { load, save }] = await Promise.all([example('owners.mjs'), example('storage.mjs')])
const { peer: options, round, role } = JSON.parse(process.argv[2] ?? '')
process.on('disconnect', () => process.exit())
const peer = await createPeer(options)
const found: number[] = []
const owners = createOwners(peer, {
  prefix: 'owners/',
  address: `http://${options.listen}`,
  onError: console.error,
  async open(name: string, { fence }: { fence: bigint }) {
    found.push(Number(String((await load(peer.kv, name, fence)) ?? 0)))
    return { isBusy: () => true, close: () => save(peer.kv, name, fence, String(round).padEnd(200_000)) }
  },
})
if (role === 'rooms') await Promise.all(Array.from({ length: 100 }, (_, at) => owners.find(`room${at}`)))
if (role === 'lock') {
  const lock = await peer.locks.acquire('ledger')
  found.push(Number((await peer.kv.getText('ledger')) ?? 0))
  void once(lock.signal, 'abort').then(async () => {
    await sleep(1_000)
    await peer.kv.put('ledger', String(round))
    await lock.release()
  })
}
process.once('SIGTERM', () => void peer.stop().then(() => process.exit()))
process.send?.(found)
