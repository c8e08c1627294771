/** Measures a manager's longest event-loop turn with 100,000 replicas, and with a very large spec. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { connect, createPeer } from '../lib/index.js'
import { atMost, type Row } from './report.js'

const replicas = 100_000
/** Close to the limit for one request. */
const variables = 19_900
const tickMaxMs = 100

/** Runs in a child process: a drained manager that reports its longest turn since the previous query. */
async function manage(): Promise<void> {
  const peer = await createPeer({ availability: 'drain' })
  let longestMs = 0
  let [wallMs, cpuMs] = [performance.now(), usedMs()]
  const sample = (): void => {
    const [nowMs, usedNowMs] = [performance.now(), usedMs()]
    // Wall time includes other processes and CPU time includes other threads, so take the smaller.
    longestMs = Math.max(longestMs, Math.min(nowMs - wallMs, usedNowMs - cpuMs))
    ;[wallMs, cpuMs] = [nowMs, usedNowMs]
    setTimeout(sample, 1)
  }
  process.on('message', async (question) => {
    if (question === 'stop') {
      await peer.stop()
      process.exit()
    }
    process.send?.(longestMs)
    longestMs = 0
  })
  process.send?.(await peer.invite('manager'))
  sample()
}

function usedMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

export async function measureEventLoopLag(): Promise<readonly Row[]> {
  const manager = fork(fileURLToPath(import.meta.url), ['manage'])
  const [url] = (await once(manager, 'message')) as [string]
  const rows: Row[] = []
  const longest = async (): Promise<number> => {
    const response = once(manager, 'message')
    manager.send('longest turn')
    return ((await response) as [number])[0]
  }
  const during = async (what: string, action: () => Promise<unknown>): Promise<void> => {
    await longest()
    await action()
    rows.push(atMost(`longest turn of a manager, ${what}`, Math.round(await longest()), tickMaxMs, 'ms'))
  }
  const client = await connect(url)
  try {
    const task = { command: ['work'] }
    const env = Object.fromEntries(Array.from({ length: variables }, (_, index) => [`VARIABLE_${index}`, String(index)]))
    await during(`${replicas} replicas created`, async () => {
      await client.services.create({ name: 'many', task, mode: { replicas } })
      while ((await client.tasks.list()).items.length < replicas);
    })
    await during('all their tasks listed', () => client.tasks.list())
    await during('a backup of them', async () => {
      for await (const _ of client.backup({ passphrase: 'a passphrase for the benchmark' }));
    })
    await during('an update that fits nowhere', async () => {
      await client.services.update('many', (spec) => ({ ...spec, placement: { constraints: ['node.labels.none == x'] } }))
      await client.tasks.why('many.1')
    })
    await during('scaled down to one', async () => {
      await client.services.scale('many', 1)
      while ((await client.tasks.list()).items.length > 1);
    })
    await client.services.scale('many', replicas)
    while ((await client.tasks.list()).items.length < replicas);
    await during(`${replicas} replicas removed`, async () => {
      await client.services.remove('many')
      while ((await client.tasks.list()).items.length > 0);
    })
    await during(`a service of ${variables} variables created`, () =>
      client.services.create({ name: 'wordy', task: { ...task, env }, mode: { replicas: 0 } }),
    )
  } finally {
    await client[Symbol.asyncDispose]()
    const ended = once(manager, 'exit')
    manager.send('stop')
    await ended
  }
  return rows
}

if (process.argv[1] === fileURLToPath(import.meta.url) && process.argv[2] === 'manage') await manage()
