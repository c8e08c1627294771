/** The figures of jobs that wait for jobs. Each flow is added atomically, and its parent reads the results of all its children. */
import { createRequire } from 'node:module'
import type { Client } from '../../lib/index.js'
import { atMost, median, type Row, skipped, timesRival } from '../report.js'
import { inFlight } from './queue-loads.js'
import { alternateRounds, createQueue, rounded, startCluster } from './queues.js'
import { hasRedis, startRedis } from './redis.js'

interface FlowTarget {
  add(children: number): Promise<unknown>
  /** Called by each parent, with the number of results that it has read. */
  joined: (results: number) => unknown
}

interface Closable {
  close(): Promise<void>
}

/** The parts of BullMQ that are used. */
interface BullMq {
  FlowProducer: new (o: object) => Closable & { add(flow: object): Promise<unknown> }
  Worker: new (name: string, handler: (job: { getChildrenValues(): Promise<object> }) => Promise<unknown>, o: object) => Closable
}

const childrenPerFlow = 10

function ownFlows(client: Client): FlowTarget {
  const [parents, children] = [createQueue(client, 'parents'), createQueue(client, 'children')]
  const target: FlowTarget = {
    add: (length) => parents.add(0, { after: Array.from({ length }, (_, at) => children.prepare(at)) }),
    joined: () => undefined,
  }
  children.work(() => 1, { concurrency: inFlight })
  parents.work(async ({ results }) => void target.joined((await results()).length), { concurrency: inFlight })
  return target
}

async function rivalFlows(): Promise<FlowTarget & AsyncDisposable> {
  const { FlowProducer, Worker }: BullMq = createRequire(import.meta.url)('bullmq')
  const redis = await startRedis({ appendonly: 'yes', appendfsync: 'always' })
  const options = { connection: redis.connection, concurrency: inFlight, removeOnComplete: { count: 10_000 } }
  const producer = new FlowProducer({ connection: redis.connection })
  const workers = [
    new Worker('children', async () => 1, options),
    new Worker('parents', async (job) => void target.joined(Object.keys(await job.getChildrenValues()).length), options),
  ]
  const target: FlowTarget & AsyncDisposable = {
    add(length) {
      const children = Array.from({ length }, (_, data) => ({ name: 'child', queueName: 'children', data }))
      return producer.add({ name: 'parent', queueName: 'parents', data: 0, children })
    },
    joined: () => undefined,
    async [Symbol.asyncDispose]() {
      await Promise.all([producer, ...workers].map((each) => each.close()))
      await redis[Symbol.asyncDispose]()
    },
  }
  return target
}

/** The time until the last parent has read its results. */
async function timeFlows(target: FlowTarget, flows: number, children: number): Promise<number> {
  const [done, beganMs] = [Promise.withResolvers<void>(), performance.now()]
  let [toAdd, toJoin] = [flows, flows]
  target.joined = (results) => {
    if (results !== children) done.reject(new Error(`a parent read ${results} of ${children} results`))
    if (--toJoin === 0) done.resolve()
  }
  const producer = async (): Promise<void> => {
    while (toAdd-- > 0) await target.add(children)
  }
  await Promise.all([...Array.from({ length: inFlight }, producer), done.promise])
  return performance.now() - beganMs
}

export async function flowRateRows(runs: number, flows = 500): Promise<readonly Row[]> {
  const metric = `flows/s, each a parent with ${childrenPerFlow} children, ${inFlight} in flight`
  if (!hasRedis()) return [skipped(metric, '≥ 1× rival', 'no redis-server')]
  await using cluster = await startCluster()
  await using rival = await rivalFlows()
  const sides = [ownFlows(cluster.client), rival].map(
    (target) => async () => (1_000 * flows) / (await timeFlows(target, flows, childrenPerFlow)),
  )
  await alternateRounds(4 * runs, ...sides)
  const [own = 0, theirs = 0] = (await alternateRounds(3 * runs, ...sides)).map((rates) => Math.round(median(rates)))
  return [timesRival(metric, own, theirs, 1, 'more')]
}

/** Each side of a round runs the same number of children, so that snapshots and garbage collections weigh alike. */
export async function fanInRows(runs: number, few = 1_000): Promise<readonly Row[]> {
  await using cluster = await startCluster()
  const target = ownFlows(cluster.client)
  const timeOfFew = async (): Promise<number> => {
    let totalMs = 0
    for (let count = 0; count < 10; count++) totalMs += await timeFlows(target, 1, few)
    return totalMs / 10
  }
  const sides = [timeOfFew, () => timeFlows(target, 1, 10 * few)]
  await alternateRounds(runs, ...sides)
  const [fewMs = 0, manyMs = 0] = (await alternateRounds(3 * runs, ...sides)).map(median)
  return [
    atMost(
      `cost of a fan-in of ${(10 * few).toLocaleString('en')} children, beside ${few.toLocaleString('en')}`,
      rounded(manyMs / fewMs),
      12,
      '×',
    ),
  ]
}
