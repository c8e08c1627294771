/** Follows docs/start/shop.md on three hosts in namespaces. */
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { page } from '../documents.js'
import { imagesObstacle } from '../drill/images/index.js'
import { isolate, labAddress, labObstacle } from '../support/lab.js'
import { hasPebble } from '../support/pebble.js'
import { follow } from '../tutorials/reader.js'
import { acmeDirectory, openHosts, registryAddress } from './tutorial/bare-hosts.js'

/**
 * All that differs from the reader's hosts. The page's text is replaced as listed here. Besides that, the scripts in tutorial/
 * stand in for `systemctl` and `npm`, the public images are the drill's stand-ins, and the hosts trust the test's authority.
 */
const substitutions = {
  '10.0.0.': labAddress.replace(/\d+$/, ''),
  'registry.example.com': registryAddress,
  'https://acme-v02.api.letsencrypt.org/directory': acmeDirectory,
}

/** Hosts, ids, durations, and the replica that is replaced first. */
const varying = [/\bh[123]\b/g, /^[a-z0-9]{12}\b/g, /(?<= in )\d.*s$/g, /shop_app\.[12]/g]

const hasCurl = spawnSync('curl', ['--version']).error === undefined
const skip = labObstacle() ?? imagesObstacle() ?? (!(hasPebble && hasCurl) && 'needs pebble and curl')
const lab = skip ? '' : isolate()
const timeout = 840_000
t.setTimeout(timeout)
// The hosts and servers end with the lab, which ends with this process.
if (!skip) t.teardown(() => void setImmediate(() => process.exit()))

t.test('the tutorial leads from bare hosts to the shop, and back', { skip, timeout }, async (t) => {
  const hosts = Object.entries(await openHosts(lab))
  const text = Object.entries(substitutions).reduce((all, [from, to]) => all.replaceAll(from, to), page('start/shop'))
  const terminals = Object.fromEntries(hosts.map(([name, { terminal }]) => [name, terminal]))
  await follow(t, text, { terminals, varying }).catch((error: Error) => {
    t.fail(error.message, { logs: Object.fromEntries(hosts.map(([name, host]) => [name, host.peerLog().slice(-3_000)])) })
  })
  for (const [name, { engine }] of hosts) {
    t.strictSame(await engine.containers(), [], `no container is left on ${name}`)
    t.strictSame((await engine.get<{ Volumes: unknown[] }>('/volumes'))?.Volumes, [], `no volume is left on ${name}`)
    const networks = await engine.get<{ Name: string }[]>('/networks')
    t.strictSame(networks?.map(({ Name }) => Name).sort(), ['bridge', 'host', 'none'], `no network is left on ${name}`)
  }
})
