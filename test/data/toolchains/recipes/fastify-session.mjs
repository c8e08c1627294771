import fastify from 'fastify'
import { createPeer } from 'skein'

const peer = await createPeer()
const app = fastify()
const secret = 'a secret of at least thirty-two characters'
// recipe adapters: skein/fastify-session
app.get('/', async ({ session }) => (session.visits = (session.visits ?? 0) + 1))
const first = await app.inject({ url: '/' })
const second = await app.inject({ url: '/', headers: { cookie: first.headers['set-cookie'] ?? '' } })
console.log(first.body, second.body)
await peer.stop()
