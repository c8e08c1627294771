// Any number of these processes write one report a night between them.
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { createPeer } from 'skein'

const { NAME = 'first', SKEIN_JOIN, SCHEDULE = '0 3 * * *' } = process.env
const peer = await createPeer({ name: NAME, dir: `.skein/${NAME}`, join: SKEIN_JOIN })

// A lost run is repeated. The file is named after the scheduled time, so the repeat replaces a half-written report.
async function report({ scheduledFor, signal }) {
  const file = `reports/${scheduledFor.toISOString().replaceAll(':', '-')}.txt`
  const { items } = await peer.nodes.list({ signal })
  await mkdir('reports', { recursive: true })
  await writeFile(file, items.map(({ name, state }) => `${name} ${state}\n`).join(''), { signal })
  console.log(`${NAME} wrote ${file}`)
}

try {
  peer.cron('nightly-report', SCHEDULE, report, { timezone: 'Europe/Rome', missed: 'run-once' })
  console.log(SKEIN_JOIN === undefined ? `SKEIN_JOIN=${await peer.invite('manager')}` : `${NAME} joined`)
  const failed = peer.ended.then((error) => error && Promise.reject(error))
  await Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT'), failed])
} finally {
  await peer.stop()
}
