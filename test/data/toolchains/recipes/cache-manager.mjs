import { connect, createPeer } from 'skein'

const manager = await createPeer()
const peer = await connect(await manager.invite('worker'))
// recipe cache: skein/keyv
// recipe cache: from 'cache-manager'
await cache.set('price', { value: 5, currency: 'EUR' })
// On a busy machine, `wrap` may give up on the cache.
const uncached = () => Promise.reject(new Error('miss'))
let price
for (let count = 0; count < 20 && !price; count++) price = await cache.wrap('price', uncached).catch(() => undefined)
console.log(price)
await Promise.all([cache.del('price'), logins.set('42', 'token')])
console.log(await cache.wrap('price', () => 'reloaded'), await logins.get('42'))
await manager.stop()
const deleted = cache.del('price').then(String, () => 'delete rejected')
console.log(`${await Promise.race([cache.wrap('/', () => 'loaded without a leader'), deleted])}, ${await deleted}`)
await peer.stop()
