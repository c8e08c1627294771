// app/invoices/route.js
import { getInvoices } from '../../lib/jobs.js'

export async function POST(request) {
  const job = await (await getInvoices()).add(await request.text())
  return new Response(await job.result({ deadlineMs: 15_000 }))
}
