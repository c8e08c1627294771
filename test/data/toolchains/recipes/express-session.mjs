import { once } from 'node:events'
import express from 'express'
import { createPeer } from 'skein'

const peer = await createPeer()
const app = express()
const secret = 'a secret of at least thirty-two characters'
// recipe adapters: skein/express-session
app.get('/', ({ session }, response) => response.json((session.visits = (session.visits ?? 0) + 1)))
const server = app.listen(0, '127.0.0.1')
await once(server, 'listening')
const url = `http://127.0.0.1:${server.address().port}`
const first = await fetch(url)
const second = await fetch(url, { headers: { cookie: first.headers.get('set-cookie') } })
console.log(await first.text(), await second.text())
server.close(() => peer.stop())
