// lib/jobs.js
import { setTimeout as sleep } from 'node:timers/promises'
import { createQueue } from 'skein/queue'
import { getPeer } from './peer.js'

export async function getInvoices() {
  return createQueue(await getPeer(), 'invoices')
}

async function bill({ data: invoice, signal }) {
  console.log(`billing ${invoice}`)
  await sleep(3000, undefined, { signal })
  return `billed ${invoice}`
}

export async function startJobs() {
  const [peer, invoices] = [await getPeer(), await getInvoices()]
  // After a reload, the earlier code finishes what it runs, and starts nothing more.
  for (const earlier of globalThis.jobs ?? []) void earlier.stop({ timeoutMs: 20_000 })
  globalThis.jobs = [invoices.work(bill), peer.cron('reminders', '0 9 * * *', () => console.log('sent the reminders'))]
}

if (process.env.NODE_ENV === 'development') await startJobs()
