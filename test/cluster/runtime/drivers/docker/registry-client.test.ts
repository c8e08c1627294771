/** Tests how the registry client finds an image's manifest, with a mock registry on loopback. */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { findManifest } from '../../../../../lib/runtime/drivers/docker/images/registry-client.js'

t.test("a manifest is described directly, or through its platform's entry in an index", async (t) => {
  const stored = new Map<string, { mediaType: string; body: string }>()
  const store = (kind: string, content: object) => {
    const [mediaType, body] = [`application/vnd.oci.image.${kind}.v1+json`, JSON.stringify(content)]
    const digest = `sha256:${createHash('sha256').update(body).digest('hex')}`
    stored.set(digest, { mediaType, body })
    return { mediaType, digest, size: body.length }
  }
  const images = Object.entries({ amd64: store('manifest', { layers: [1] }), arm64: store('manifest', { layers: [1, 2] }) })
  const index = store('index', {
    manifests: images.map(([architecture, each]) => ({ ...each, platform: { os: 'linux', architecture } })),
  })
  const server = createServer(({ url = '' }, response) => {
    const { mediaType = '', body = '{}' } = stored.get(url.split('/').at(-1) ?? '') ?? {}
    response.setHeader('content-type', `${mediaType}; charset=utf-8`).end(body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const registry = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const access = { credentials: undefined, isInsecure: true, signal: new AbortController().signal }
  const describe = (digest: string, platform: string) =>
    findManifest({ registry, repository: 'base', digest } as never, platform, access).then(({ descriptor }) => descriptor)

  for (const [architecture, image] of images)
    for (const { digest } of [image, index]) t.strictSame(await describe(digest, `linux/${architecture}`), image)
  await t.rejects(describe(index.digest, 'linux/riscv64'), /has no such image for linux\/riscv64/)
  await t.rejects(describe(`sha256:${'0'.repeat(64)}`, 'linux/amd64'), /has sent a damaged manifest/)
})
