import fastify from 'fastify'
import { createPeer } from 'skein'

const peer = await createPeer()
const app = fastify()
const logIn = async () => 'welcome'

// recipe adapters: skein/fastify-rate-limit

const statuses = []
for (let attempt = 0; attempt < 6; attempt++) statuses.push((await app.inject({ method: 'POST', url: '/login' })).statusCode)
console.log(statuses.join())
await app.close()
await peer.stop()
