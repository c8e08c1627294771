// Three identical processes serve HTTP. One of them polls the mailbox.
import { once } from 'node:events'
import { mkdir, readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import express from 'express'
import { createPeer } from 'skein'

const { NAME, PORT, SKEIN_JOIN, SKEIN_LISTEN, MAILBOX = 'mailbox' } = process.env
const peer = await createPeer({ name: NAME, dir: `.skein/${NAME}`, listen: SKEIN_LISTEN, join: SKEIN_JOIN, expect: 3 })

peer.onLeader(async ({ signal, fence }) => {
  for (const folder of ['new', 'cur']) await mkdir(join(MAILBOX, folder), { recursive: true })
  console.log(`${NAME} polls the mail with fence ${fence}`)
  while (!signal.aborted) {
    for (const mail of await readdir(join(MAILBOX, 'new'))) {
      signal.throwIfAborted()
      await rename(join(MAILBOX, 'new', mail), join(MAILBOX, 'cur', mail))
      console.log(`${NAME} handled ${mail}`)
    }
    await setTimeout(500, undefined, { signal })
  }
})

const app = express()
app.get('/', (_request, response) => response.json({ name: peer.name, leader: peer.status().leaderName ?? null }))
const server = app.listen(Number(PORT), '127.0.0.1')

try {
  const failed = peer.ended.then((error) => error && Promise.reject(error))
  await Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT'), failed])
} finally {
  await new Promise((resolve) => server.close(resolve))
  await peer.stop()
}
