// A test app with an embedded peer, which runs the lock, duty and queue workloads. Its parent process calls `commands` over IPC
// to start them and to inject faults, and reads the recorded events from stdout.
import { writeSync } from 'node:fs'
import type { Worker } from 'node:worker_threads'
import { silentLogger } from '../../../../lib/base/logger.js'
import { systemClock } from '../../../../lib/base/system.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import type { Turn } from '../../../../lib/index.js'
import { createPeerOver } from '../../../../lib/peer/peer.js'
import { createPeerInThread } from '../../../../lib/peer/thread/threaded-peer.js'
import { type HolderEvent, runWorkload } from '../../../simulation/features/coordination/history.js'
import {
  counterPrefix,
  type FinalJobCounts,
  type JobHistoryEvent,
  runJobs,
} from '../../../simulation/features/coordination/job-history.js'
import { block } from '../../../support/block.js'
import { inject, network } from './faulty-network.js'

process.on('disconnect', () => process.exit())
let thread: Worker | undefined
process.once('worker', (worker) => (thread = worker))
const options = { ...JSON.parse(process.argv[2]!), logger: silentLogger }
/** With `thread`, the peer runs in a worker thread, so it stays responsive while this event loop is blocked. */
const peer = await (options.thread
  ? createPeerInThread(options, options.hangMs, new URL('./skein-thread.js', import.meta.url).href)
  : createPeerOver(network, options))
/** One function for each running lock holder, duty or job, which records that it is still working. `block` keeps calling them. */
const holders = new Set<() => void>()
const stepAll = (): void => {
  for (const action of holders) action()
}
const stopped = new AbortController()
// The write is synchronous, so a kill loses nothing. All processes of a machine share the monotonic clock.
const record = (event: HolderEvent | JobHistoryEvent): void => void writeSync(1, `${JSON.stringify(event)}\n`)

const noMoreJobs = new AbortController()

const commands = {
  status: () => peer.status(),
  invite: (role: 'manager' | 'worker') => peer.invite(role),
  cut: () => inject('cut'),
  heal: () => inject('heal'),
  shiftClock: (wallShiftMs: number) => inject({ wallShiftMs }),
  /** Blocks the event loop, after responding to the parent. */
  block: (forMs: number) => void setImmediate(block, forMs, stepAll),
  /** Kills the peer's worker thread, and then blocks the event loop. */
  endThread: (blockMs: number) =>
    void setImmediate(() => {
      void thread?.terminate()
      block(blockMs, stepAll)
    }),
  /** Competes with the other processes for a lock, singletons, cron jobs and the leader callback. */
  compete: (leaseMs: number) =>
    void runWorkload(peer, { clock: systemClock, leaseMs, stopped: stopped.signal, nowMs: systemClock.now, record, holders }),
  runJobs(leaseMs: number) {
    const recorder = { clock: systemClock, leaseMs, stopped: noMoreJobs.signal, nowMs: systemClock.now, record, holders }
    void runJobs(createQueue(peer, 'jobs'), { ...recorder, self: String(process.pid) })
  },
  addNoMoreJobs: () => noMoreJobs.abort(),
  /** Returns the completed jobs and their counters. Null while a job is unfinished, or if one was added during the count. */
  tally: () => finalCounts().catch(() => null),
  /** Registers a singleton or the leader callback, which records when it begins. */
  offer({ name, leaseMs }: { readonly name: string; readonly leaseMs: number }) {
    const work = ({ node, fence }: Turn) => record({ type: 'begin', name, node, fence: Number(fence), atMs: systemClock.now() })
    if (name === 'leader') peer.onLeader(work, { leaseMs })
    else peer.singleton(name, work, { leaseMs })
  },
  stop() {
    stopped.abort()
    return peer.stop()
  },
  leave() {
    stopped.abort()
    return peer.leave()
  },
}

async function finalCounts(): Promise<FinalJobCounts | null> {
  const { counts, totals } = await peer.queues.get('jobs')
  if (counts.completed + counts.dead < totals.added) return null
  const [counters, completed]: [Record<string, number>, string[]] = [{}, []]
  for await (const { key, value } of peer.kv.list(counterPrefix))
    counters[key.slice(counterPrefix.length)] = Number(Buffer.from(value))
  let after: string | undefined
  do {
    const page = await peer.queues.jobs('jobs', { state: 'completed', limit: 500, after })
    completed.push(...page.items.map(({ id }) => id))
    after = page.next
  } while (after !== undefined)
  return (await peer.queues.get('jobs')).totals.added === totals.added ? { counters, completed } : null
}

export type Commands = typeof commands

process.on('message', ([name, argument]: [keyof Commands, never]) => {
  void Promise.resolve(commands[name](argument)).then((response) => process.send?.([response]))
})
process.send?.([peer.id])
