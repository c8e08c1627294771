/**
 * Follows the advice of ERR_SKEIN_OUTCOME_UNKNOWN, for every public method. Each write that a method sends is carried out once
 * with its response lost, and the method is then called again with the error's request id. Unless the error has warned that this
 * may apply twice, the cluster must recognise that write: it has the same id as before, and gets the same response.
 */

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { inlineDriver, isSkeinError, type Service, type SkeinError } from '../../../../lib/index.js'
import { AppSide } from '../../../../lib/peer/client/app-side.js'
import { clientParts } from '../../../../lib/peer/client/connect.js'
import { type ControlCaller, traitsOf, unknownOutcome } from '../../../../lib/protocol/contract/control.js'
import { methodsOf } from '../../../cluster/control/client/calls/methods.js'
import { lastRows, peerRows, type Row, rows, task } from '../../../cluster/control/client/calls/rows.js'
import { network } from '../../network.js'
import { freshDir, startPeer } from '../../support.js'

interface Write {
  readonly method: string
  readonly requestId: string
  /** The result, or the code of the error. */
  readonly response: unknown
}

t.setTimeout(240_000)
const driver = inlineDriver({ functions: { web: async ({ signal }) => void (await once(signal, 'abort')), async done() {} } })
const leader = await startPeer(t, { name: 'leader', drivers: [driver] })
await startPeer(t, { name: 'worker', drivers: [], join: await leader.invite('worker') })
const web = await leader.services.create({ name: 'web', task: task(), update: { monitorMs: 0 } }, { wait: true })
const dir = freshDir(t)

const writes: Write[] = []
/** The position in `writes` of the write whose response is lost. */
let lostAt: number | undefined

function losingResponses(caller: ControlCaller): ControlCaller {
  return {
    ...(caller.stopping && { stopping: caller.stopping }),
    stream: (...args) => caller.stream(...args),
    async call(method, params, head) {
      const result = caller.call(method, params, head)
      // Leases and subscriptions are kept up in the background.
      if (traitsOf(method).effect !== 'write' || /^(leases\.|topics\.poll)/.test(method)) return await result
      const response = await result.catch((error: SkeinError) => error.code)
      writes.push({ method, requestId: head.requestId, response })
      if (writes.length - 1 === lostAt) throw unknownOutcome(method, head.requestId, undefined)
      return await result
    },
  }
}

const { links, deps } = clientParts(network, await leader.invite('manager'), undefined, silentLogger)
const app = new AppSide({ ...deps, caller: losingResponses(deps.caller) })
await links.open(undefined)
const client = app.asClient(() => app.stop().then(() => links.stop()))
t.teardown(() => client.stop())
const methods = methodsOf(client)

/** Calls a method, and returns its error and its writes. The last argument holds the options. */
async function attempt(method: string, input: readonly unknown[], requestId: string | undefined, lost?: number) {
  const last = input.at(-1)
  const hasOptions = last?.constructor === Object
  const args = [...input.slice(0, hasOptions ? -1 : undefined), { ...(hasOptions ? (last as object) : {}), requestId }]
  writes.length = 0
  lostAt = lost
  const call = async () => {
    const result = await methods.get(method)?.(...args)
    await (result as Partial<AsyncDisposable> | undefined)?.[Symbol.asyncDispose]?.()
  }
  const error: unknown = await call().catch((thrown: unknown) => thrown)
  return { error, sent: [...writes] }
}

/** Writes that may be sent again under a new id, because a repeat has no further effect. */
const harmless = /^(blobs\.reserve|releases\.(enter|leave|forget)|services\.(stop|start)|volumes\.copy)$/

/** A service in a response has its current status, so only the version of its spec is compared. */
const effectOf = ({ response }: Write): unknown => (response as Partial<Service> | null)?.specVersion ?? response

function isRecognised(first: Write, retried: readonly Write[]): boolean {
  const repeats = retried.filter(({ method }) => method === first.method)
  // A batch of jobs has a new id, and carries those of its additions.
  const same = repeats.find(({ requestId }) => requestId === first.requestId || first.method === 'queues.add')
  return same === undefined
    ? repeats.length === 0 || harmless.test(first.method)
    : isDeepStrictEqual(effectOf(same), effectOf(first))
}

const warned = new Set<string>()
let followed = 0

async function mistakesOf(method: string, row: Row, name: string, requestId: string | undefined): Promise<readonly string[]> {
  const mistakes = []
  for (let lost = 0; ; lost++) {
    const input = await row.input({ name, dir, leader, web })
    const { error, sent } = await attempt(method, input, requestId && `${requestId} ${lost}`, lost)
    const first = sent[lost]
    if (first === undefined) return mistakes
    // Otherwise the method has dealt with the loss itself.
    if (!isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN')) continue
    const retry = await attempt(method, input, error.detail.requestId)
    if (/a retry may \w+ it twice; \w/i.test(error.message)) warned.add(method)
    else if (isRecognised(first, retry.sent)) followed++
    else mistakes.push(`${first.method} is applied again after: ${error.message}`)
    // Most rows cannot be repeated, because their object now exists, or is gone.
    if (!method.startsWith('stacks.')) return mistakes
  }
}

t.test('a retry that an error advises is applied once', async (t) => {
  const all = Object.entries({ ...rows, ...lastRows }).filter(([method]) => !(method in peerRows) && method !== 'stop')
  for (const [method, row] of all) t.same(await mistakesOf(method, row, 'leader', undefined), [], method)
  for (const [method, row] of all) t.same(await mistakesOf(method, row, 'named', method), [], `${method} with a request id`)
  t.ok(followed > 100, `${followed} retries were advised`)
  const page = readFileSync(new URL('../../../../../docs/reference/errors.md', import.meta.url), 'utf8')
  t.same(
    [...warned].filter((method) => !page.includes(`\`${method}\``)),
    [],
    'errors.md lists the methods that warn',
  )
})

t.test('a rollback with a request id goes back one release, whichever response is lost', async (t) => {
  const deploy = (name: string, value: string) => {
    const app = { 'x-skein-driver': 'inline', command: ['web'], environment: { VALUE: value }, deploy: { replicas: 0 } }
    return leader.stacks.deploy({ name, text: JSON.stringify({ services: { app } }) })
  }
  for (let lost = 0; ; lost++) {
    const name = `shop${lost}`
    for (const value of ['first', 'second', 'third']) await deploy(name, value)
    const { error, sent } = await attempt('stacks.rollback', [name], name, lost)
    if (sent[lost] === undefined) return void t.ok(lost > 1)
    if (isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN')) {
      t.match(error.message, `A retry with requestId ${name} is safe`)
      t.equal((await attempt('stacks.rollback', [name], error.detail.requestId)).error, undefined)
    }
    t.equal((await leader.services.get(`${name}_app`)).spec.task.env?.VALUE, 'second', `after losing ${sent[lost]?.method}`)
  }
})

t.test('jobs that were sent together warn that only their ids protect a retry', async (t) => {
  const queue = createQueue(client, 'batched')
  writes.length = 0
  lostAt = 0
  const [error] = await Promise.all([1, 2].map((data) => queue.add(data).catch((thrown) => thrown)))
  t.match(error.message, /is safe while the queue retains the job.*may apply it twice/)
  t.equal((await queue.add(1, { requestId: error.detail.requestId })).isNew, false)
})
