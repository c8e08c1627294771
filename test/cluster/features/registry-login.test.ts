/**
 * Tests stored registry credentials, with which the cluster resolves image tags to digests. Uses a mock registry with token
 * authentication, and no Docker engine.
 */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { lookUpTag } from '../../../lib/features/images/index.js'
import { createPeer, restoreBackup, writeBackup } from '../../../lib/index.js'
import { parseImage } from '../../../lib/model/data/image.js'
import { authorize } from '../../../lib/protocol/contract/authorize.js'
import { freshDir } from '../../support/cluster.js'

const manifest = '{"schemaVersion":2}'
const credentials = { username: 'ci', password: 'secret' }
const server = createServer(({ url = '', headers: { authorization, host } }, response) => {
  if (url.startsWith('/token?service=mock'))
    response.writeHead(authorization === `Basic ${btoa('ci:secret')}` ? 200 : 401).end('{"access_token":"granted"}')
  else if (authorization !== 'Bearer granted')
    response.writeHead(401, { 'www-authenticate': `Bearer realm="http://${host}/token",service="mock"` }).end()
  else response.end(manifest)
})
await once(server.listen(0, '127.0.0.1'), 'listening')
t.teardown(() => server.close())
const registry = `127.0.0.1:${(server.address() as AddressInfo).port}`
const image = `${registry}/app`

t.test('stored credentials resolve tags, also after a restore, until logout', async (t) => {
  const dir = freshDir(t)
  const [file, passphrase] = [join(dir, 'backup'), 'a long passphrase']
  const old = await createPeer({ listen: '127.0.0.1:0' })
  t.teardown(() => old.stop())
  await t.rejects(old.registries.login({ registry, username: 'ci', password: 'wrong' }), /rejected the credentials/)
  await t.rejects(old.registries.login({ registry, username: 'ci', password: '' }), /password: expected/)
  await old.registries.login({ registry, ...credentials })
  await writeBackup(file, old.backup({ passphrase }))
  await restoreBackup(file, { passphrase, dir: join(dir, 'new') })
  const peer = await createPeer({ dir: join(dir, 'new'), listen: '127.0.0.1:0' })
  t.teardown(() => peer.stop())
  const spec = { name: 'web', task: { image } }
  t.equal(
    (await peer.services.create(spec)).spec.task.image,
    `${image}@sha256:${createHash('sha256').update(manifest).digest('hex')}`,
  )
  await peer.registries.logout(registry)
  await t.rejects(peer.images.pin(spec), /access denied.*skein registry login/)
  await t.rejects(peer.registries.logout(registry), { code: 'ERR_SKEIN_NOT_FOUND' })
  await t.rejects(
    peer.images.build({ context: dir, image, dockerfileInline: 'FROM scratch' }),
    /no ready node has a Docker engine/,
  )
})

t.test('a registry that is not listed as insecure is never asked without TLS', async (t) => {
  const access = { credentials, isInsecure: false, signal: new AbortController().signal }
  t.match(await lookUpTag(parseImage(image), access), { type: 'unreachable' })
})

t.test('clients may not read a password, and a worker may ask only for itself', async (t) => {
  // `operator` and `app` are clients with a manager's and a worker's join string. The scope `own` limits an RPC to the caller's
  // node.
  for (const role of ['operator', 'app'] as const)
    t.match(authorize(role, 'control.images.credentials'), { code: 'ERR_SKEIN_FORBIDDEN' })
  t.equal(authorize('worker', 'control.images.credentials'), 'own')
})
