// Starts a peer with one of `import` and `require`, and uses it with the other. Prints what it has seen.
import { createRequire } from 'node:module'
import { promisify } from 'node:util'

const require = createRequire(import.meta.url)
const [differing, copies, results] = [[], new Set(), []]
for (const [entry, target] of Object.entries(require('skein/package.json').exports)) {
  if (typeof target === 'string') continue
  const name = `skein${entry.slice(1)}`
  const [required, imported] = [require(name), await import(name)]
  if (String(Object.keys(required).sort()) !== String(Object.keys(imported))) differing.push(name)
  copies.add(Object.keys(imported).every((key) => imported[key] === required[key]) ? 1 : 2)
}

const loaders = [require, (name) => import(name)]
for (const [one, other] of [loaders, loaders.toReversed()]) {
  const peer = await (await one('skein')).createPeer()
  const queue = (await other('skein/queue')).createQueue(peer, 'double')
  queue.work(({ data }) => 2 * data)
  const job = await (await queue.add(21)).result()
  const store = (await other('skein/express-session')).sessionStore(peer)
  await promisify(store.set).call(store, 'id', { cookie: {}, user: 'ann' })
  const { user } = await promisify(store.get).call(store, 'id')
  const error = await peer.services.get('none').catch((error) => error)
  results.push({ job, user, isInstance: error instanceof (await other('skein')).SkeinError })
  await peer.stop()
}
console.log(JSON.stringify({ differing, copies: [...copies], results }))
