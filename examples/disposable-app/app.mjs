// An app whose instances store nothing. Three separate managers keep its keys, jobs, locks and schedules.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect, createPeer } from 'skein'
import { createQueue } from 'skein/queue'

const { NODE_ENV, SKEIN_CONNECT, HOST = '127.0.0.1', PORT = '8080' } = process.env
if (!SKEIN_CONNECT && !['development', 'test'].includes(NODE_ENV))
  throw new Error('Set SKEIN_CONNECT, or NODE_ENV=development to run alone')

// Only this line depends on the setup. A client and an embedded peer have the same methods.
const cluster = SKEIN_CONNECT ? await connect(SKEIN_CONNECT, { discover: true }) : await createPeer()

const orders = createQueue(cluster, 'orders')
orders.work(async ({ data: order, signal }) => {
  const printer = await cluster.locks.acquire('label-printer', { signal })
  try {
    await cluster.kv.put(`shipped/${order}`, 'shipped')
  } finally {
    await printer.release()
  }
  await cluster.broadcast('shipped', order)
})

cluster.cron('report', '*/5 * * * * *', async () => console.log(`${(await cluster.kv.getText('orders')) ?? 0} orders so far`))

const shipments = cluster.subscribe('shipped')
await shipments.ready
async function logShipments() {
  for await (const order of shipments) console.log(`order ${order} has shipped`)
}

async function respond({ method, url }) {
  if (method !== 'POST') return (await cluster.kv.getText(`shipped${url}`)) ?? 'not shipped'
  const order = await cluster.kv.increment('orders')
  await orders.add(order, { delayMs: 2000 })
  return `order ${order}`
}

const server = createServer((request, response) => {
  respond(request).then(
    (text) => response.end(`${text}\n`),
    (error) => response.writeHead(503).end(`${error.code}\n`),
  )
}).listen(Number(PORT), HOST)
cluster.onStop(() => new Promise((resolve) => server.close(resolve)))

await Promise.race([logShipments(), once(process, 'SIGTERM'), once(process, 'SIGINT')])
await cluster.stop()
