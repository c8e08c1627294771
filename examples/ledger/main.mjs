// Three managers and a client share a ledger. They run in one process here; an app starts one peer in each process.
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, createPeer } from 'skein'
import { codec, Ledger } from './ledger.mjs'

async function manager(name, join) {
  const machine = new Ledger()
  const peer = await createPeer({ name, join, machines: { ledger: machine } })
  return { peer, machine, ledger: await peer.replicate('ledger', machine) }
}

const m1 = await manager('m1')
const join = await m1.peer.invite('manager')
const [m2, m3] = await Promise.all([manager('m2', join), manager('m3', join)])
while (m1.peer.status().quorum.voters < 3) await sleep(20) // a new manager votes once it has caught up

// A client has no copy, so it needs only the codec.
const client = await connect(await m1.peer.invite('worker'))
const ledger = await client.replicate('ledger', { codec })

try {
  const pay = () => ledger.propose({ from: 'bank', to: 'ada', amount: 10 }, { requestId: 'salary-1' })
  console.log('the bank pays ada 10:', await pay())
  console.log('ada pays bob 50:', await m2.ledger.propose({ from: 'ada', to: 'bob', amount: 50 }))

  await m1.peer.stop()
  console.log('the leader has stopped; the first payment again:', await pay())
  console.log('the client queries ada:', await ledger.query('ada'))
  console.log('m3 reads its copy:', await m3.ledger.read(() => Object.fromEntries(m3.machine.balances)))
} finally {
  await client.stop()
  for (const { peer } of [m1, m2, m3]) await peer.stop()
}
