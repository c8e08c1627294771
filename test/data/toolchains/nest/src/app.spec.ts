import { Test } from '@nestjs/testing'
import { connect, createPeer, type Peer, SkeinError } from 'skein'
import { createQueue } from 'skein/queue'
import { Database, DatabaseModule } from './database.module'
import { InvoiceWorkerModule } from './invoice-worker.module' // from the manual
import { PEER, SkeinModule } from './skein.module' // from the manual

const { tour, expected } = require('../tour.cjs')

jest.setTimeout(120_000)
afterEach(() => jest.useRealTimers())

it.each(['real', 'fake'])("completes a job in the manual's module, with %s timers", async (timers) => {
  const app = await Test.createTestingModule({ imports: [SkeinModule] }).compile()
  if (timers === 'fake') jest.useFakeTimers()
  try {
    const queue = createQueue(app.get<Peer>(PEER), 'echo')
    queue.work(({ data }) => data)
    const data = { to: ['ann'], at: 1 }
    expect(await (await queue.add(data)).result()).toStrictEqual(data)
  } finally {
    await app.close()
  }
})

it.each([
  ['first', [DatabaseModule, SkeinModule, InvoiceWorkerModule]],
  ['last', [InvoiceWorkerModule, SkeinModule, DatabaseModule]],
])('finishes a running job before the database closes, if the app imports that %s', async (_place, imports) => {
  const app = await (await Test.createTestingModule({ imports }).compile()).init()
  const [peer, database] = [app.get<Peer>(PEER), app.get(Database)]
  const closed = new Promise((resolve) => {
    database.onBill = async () => {
      resolve(app.close())
      await peer.kv.put('needs', 'the peer')
    }
  })
  await createQueue<number>(peer, 'invoices').add(7)
  await closed
  expect(database.log).toStrictEqual(['billed 7', 'closed'])
})

it.each([false, true])('finds all files, with thread: %s', async (thread) => {
  expect(await tour({ createPeer, createQueue }, thread)).toStrictEqual(expected)
})

it("loads a module of drivers, connects a client, and throws errors of the test's realm", async () => {
  const peer = await createPeer({ listen: '127.0.0.1:0', drivers: require.resolve('./drivers.cjs') })
  try {
    const client = await connect(await peer.invite('manager'))
    const error = await client.services.get('none').catch((error: unknown) => error)
    await client.stop()
    expect(error).toBeInstanceOf(SkeinError)
    expect(error).toBeInstanceOf(Error)
    expect(error).toMatchObject({ code: 'ERR_SKEIN_NOT_FOUND' })
  } finally {
    await peer.stop()
  }
})
