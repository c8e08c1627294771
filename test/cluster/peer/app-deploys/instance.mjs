// One instance of an app that writes keys, runs long jobs and competes for a lock. It has the settings of examples/kubernetes.
// All instances append what the cluster has acknowledged to one journal, whose lines are therefore in real-time order.
// STEADY makes the jobs short and the writes frequent. CRASH_AFTER_MS makes this a broken version.
import { randomUUID } from 'node:crypto'
import { appendFileSync, existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { createPeer } from 'skein'
import { createQueue } from 'skein/queue'

const { SKEIN_TOKEN, SKEIN_PEERS, SKEIN_DIR, LISTEN, JOURNAL, THREAD, STEADY, EXPECT = 3, CRASH_AFTER_MS } = process.env
const peer = await createPeer({
  join: `skein://${SKEIN_TOKEN}@${SKEIN_PEERS}`,
  expect: Number(EXPECT),
  dir: SKEIN_DIR,
  listen: LISTEN ?? '0.0.0.0:7470',
  monitoring: LISTEN === undefined ? { listen: '0.0.0.0:9323' } : undefined,
  thread: THREAD === 'true',
})
const note = (kind, value) => appendFileSync(JOURNAL, `${kind} ${value} ${peer.id} ${Date.now()}\n`)
const isOver = () => existsSync(`${JOURNAL}.over`)

if (CRASH_AFTER_MS !== undefined)
  setTimeout(() => {
    note('crash', CRASH_AFTER_MS)
    throw new Error('this version is broken')
  }, Number(CRASH_AFTER_MS))

let isStopping = false
process.once('SIGTERM', () => {
  isStopping = true
  void peer.stop().then(() => process.exit(0))
})

// A job's first attempt outlasts every grace period.
const jobs = createQueue(peer, 'exports')
let hasLongJob = false
jobs.work(async ({ id, attempt, signal }) => {
  hasLongJob = attempt === 1 && !STEADY
  if (hasLongJob) note('busy', id)
  while (attempt === 1 && !STEADY && !isOver()) await sleep(200, undefined, { signal })
  note('done', id)
})

async function keepBusy() {
  if (hasLongJob) return
  note('job', (await jobs.add(null)).id)
  if (!STEADY) await sleep(2000)
}

async function write() {
  const key = randomUUID()
  await peer.kv.put(key, '')
  note('key', key)
}

async function holdLock() {
  const lock = await peer.locks.acquire('ledger', { waitMs: 10_000 })
  for (let turn = 0; turn < 20 && !lock.signal.aborted; turn++) {
    note('lock', lock.fence)
    await sleep(50)
  }
  await lock.release()
}

async function repeat(act) {
  for (; !isStopping && !isOver(); await sleep(STEADY ? 250 : 1000))
    await act().catch((error) => isStopping || note('error', error.code))
}

process.send?.(peer.id)
await Promise.all([keepBusy, write, holdLock].map(repeat))
