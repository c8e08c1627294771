import { once } from 'node:events'
import express from 'express'
import { createPeer } from 'skein'

const peer = await createPeer()
const app = express()
// recipe adapters: skein/express-rate-limit
app.get('/login', (_, response) => response.end())
const server = app.listen(0, '127.0.0.1')
await once(server, 'listening')
const url = `http://127.0.0.1:${server.address().port}`
const statuses = []
while (statuses.length < 6) statuses.push((await fetch(`${url}/login`)).status)
console.log(statuses.join())
server.close(() => peer.stop())
