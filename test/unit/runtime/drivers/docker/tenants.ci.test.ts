/**
 * Tests namespace isolation in the Docker driver, without an engine: per-namespace names for volumes and images, the rewriting of
 * a tenant's Dockerfile, and firewall rules. Extra tags record what skein did to an image: a mark means that the cluster pulled
 * or built a name, and a `lent` marker that it added a tag for a namespace.
 */
import assert from 'node:assert/strict'
import t from 'tap'
import { seededRandom } from '../../../../../lib/base/random.js'
import { readImage } from '../../../../../lib/model/data/image.js'
import { engineNameOf } from '../../../../../lib/model/data/stored-image.js'
import { dataOf, keyOf, ownerOfData, scopedData, unscopedData } from '../../../../../lib/model/data/volume.js'
import { resolveServiceSpec } from '../../../../../lib/model/spec/resolve-service.js'
import { scopedImage } from '../../../../../lib/model/tenants/scope.js'
import { confineDockerfile, isPlainTrigger } from '../../../../../lib/runtime/drivers/docker/build/tenant-dockerfile.js'
import {
  markerTagOf,
  markOf,
  namesOfRemoved,
  namesToDelete,
} from '../../../../../lib/runtime/drivers/docker/images/image-marks.js'
import { engineMounts } from '../../../../../lib/runtime/drivers/docker/volume-mounts.js'
import { isolatedBridgesIn, isolationScript } from '../../../../../lib/runtime/ingress/proxy/names/isolation-rules.js'

const shop = { namespace: 'shop', namespaceId: 'aaaaaaaaaaaa' }
/**
 * `{}` is the default namespace. `scopedData` and `scopedImage` give the name that an owner's volume or image has in the engine.
 */
const owners = [{}, shop, { ...shop, namespaceId: 'bbbbbbbbbbbb' }, { namespace: 'shop-a', namespaceId: 'cccccccccccc' }]

t.test('no two namespaces, even with the same name, share the name of a volume, a path or an image', async (t) => {
  const names = ['data', 'shop_data', 'shop.data', 'a.data', '/srv/a@b@web.1']
  const scoped = owners.flatMap((owner) => names.map((name) => ({ owner, name, full: scopedData(owner, name) })))
  t.equal(new Set(scoped.map(({ full }) => keyOf(full))).size, scoped.length)
  for (const { owner, name, full } of scoped) assert.deepEqual([ownerOfData(full), unscopedData(full)], [owner, name])
  const nested = scopedData(shop, scopedData(owners[3] ?? {}, 'data'))
  t.strictSame(ownerOfData(nested), shop, "another namespace's full name is only a name")
  const images = owners.flatMap((owner) => ['a', 'a:2', 'b/a', 'x.test:1/a'].map((name) => scopedImage(owner, name)))
  t.equal(new Set(images.filter((name) => readImage(name))).size, images.length)
  t.equal(scopedImage(shop, 'a'), scopedImage(shop, 'docker.io/library/a:latest'))
})

t.test('only an external volume keeps its name, and a template cannot leave the scope', async (t) => {
  const resolve = (...mounts: object[]) =>
    resolveServiceSpec({ name: 'db', labels: { v: 'x' }, task: { image: 'a', mounts } }, () => shop.namespaceId, 'shop').resolved
  const volume = (source: string, more = {}) => ({ type: 'volume', source, target: `/${source.length}`, ...more })
  // `dataOf` lists the volumes of replica 1 of the service with the id `s`.
  t.strictSame(
    dataOf(resolve(volume('{{.Service.Labels.v}}'), volume('old', { external: true })), 's', 1).map(({ name }) => name),
    ['skein-ns.shop.aaaaaaaaaaaa.x', 'old'],
  )
  t.throws(() => resolve(volume('v'.repeat(193))), { message: /at most 192 characters/ })
  const labels = { 'skein.slot': 'other.1', own: '1' }
  const context = { ...shop, cluster: 'c', volumeId: 'v', existing: [] }
  t.strictSame(engineMounts([{ type: 'volume', target: '/d', labels }], context).Mounts[0]?.VolumeOptions?.Labels, {
    own: '1',
    'skein.namespace': 'shop',
  })
})

t.test("deleting an image removes a namespace's tag, but keeps a user's own tag", async (t) => {
  const [Id, lent] = ['sha256:1', scopedImage(shop, 'a')]
  // `c` and `other` are cluster ids. A cluster deletes only the tags that it has marked.
  const marker = markerTagOf('c', 'lent', Id, lent)
  t.strictSame(namesToDelete('c', { Id, RepoTags: ['mine:1', lent, marker] }), [lent, marker])
  const mark = markOf('c', Id, 'a:1')
  t.strictSame(namesToDelete('c', { Id, RepoTags: ['a:1', lent, marker, mark] }), ['a:1', lent, marker, mark])
  t.strictSame(namesToDelete('other', { Id, RepoTags: [lent, marker] }), [])
})

t.test("a removed namespace's tags are deleted without deleting an image that others need", async (t) => {
  // `pin` is an image in the cluster's own image store, and `engineNameOf` gives its tag for a namespace.
  const [Id, pin] = ['sha256:1', { name: 'a', stored: `sha256:${'0'.repeat(64)}` }]
  const withMarkers = (...tags: string[]) => [...tags, ...tags.map((tag) => markerTagOf('c', 'lent', Id, tag))]
  const ofShop = withMarkers(scopedImage(shop, 'a'), engineNameOf(shop, pin))
  const image = { Id, RepoTags: [...ofShop, ...withMarkers(engineNameOf({}, pin))] }
  // The set holds the namespaces that still exist.
  t.strictSame(namesOfRemoved('c', image, new Set()), ofShop)
  t.strictSame(namesOfRemoved('c', image, new Set(['shop'])), [])
  t.strictSame(namesOfRemoved('other', image, new Set()), [])
  t.strictSame(
    namesOfRemoved('c', { Id, RepoTags: ofShop }, new Set()),
    ofShop.slice(0, 2),
    'the markers stay, because deleting the last tag would delete the image',
  )
})

/** Rewrites a Dockerfile for the namespace `shop`. Returns the new `text`, and the images that it builds on (`bases`). */
const confine = (text: string, more = {}) => confineDockerfile(text, { image: 'x', ...more }, shop)

t.test("a tenant's Dockerfile names only its own tags and stages", async (t) => {
  const file =
    '# syntax=x\nARG V=1\nFROM a:$V AS one\nRUN --mount=type=cache,target=/c \\\n  make  "x"\nFROM one AS two\nCOPY --link --from=b --chown="1:1" / /\nFROM c'
  const { text, bases } = confine(file, { target: 'two' })
  t.strictSame(bases, [{ image: 'a:1' }, { image: 'b' }])
  t.strictSame(text.trim().split('\n'), [
    'ARG V=1',
    `FROM ${scopedImage(shop, 'a:1')} AS skein-stage-0`,
    'ARG SKEIN_NAMESPACE_ID=aaaaaaaaaaaa',
    'RUN make  "x"',
    'FROM skein-stage-0 AS skein-stage-1',
    'ARG SKEIN_NAMESPACE_ID=aaaaaaaaaaaa',
    `COPY --from=${scopedImage(shop, 'b')} --chown=1:1 / /`,
  ])
  t.match(confine('FROM a\nADD app.tgz $HOME/').text, 'ADD app.tgz $HOME/')
  for (const [line, message] of [
    ['RUN <<E\nx\nE', /line 2: a heredoc needs BuildKit/],
    ['RUN --mount=from=b,target=/b x', /RUN --mount needs BuildKit/],
    ['COPY --fr"om"=b / /', /needs BuildKit/],
    ['COPY \u0085--from=b / /', /cannot be read/],
    ['ONBUILD FROM b', /cannot be read/],
    ['COPY --from=B! / /', /neither a build stage nor an image/],
    ['ADD http://a.test/x /', /line 2: ADD .* bypass namespace isolation/],
    ['ADD $URL /', /ADD/],
    ['ADD ["$URL","/"]', /ADD/],
  ] as const)
    t.throws(() => confine(`FROM a\n${line}`), { message }, line)
  t.throws(() => confine('FROM a', { target: 'none' }), { message: /no stage none/ })
  t.throws(() => confine('FROM a', { platform: 'x b' }), { message: /platform/ })
  // ONBUILD instructions of a base image. A plain one cannot fetch another image or a URL.
  const triggers = ['RUN npm i --omit=dev', 'COPY --chown=a:b . .', 'COPY --from=b / /', 'ADD $U /', 'RUN a\nFROM b', 'COPY \\']
  t.strictSame(triggers.map(isPlainTrigger), [true, true, false, false, false, false])
})

t.test('no rewritten Dockerfile refers to an image outside the namespace, whatever the input', async (t) => {
  const starts = ['FROM ', 'COPY ', 'COPY --from=', 'RUN ', 'ONBUILD COPY --from=', 'ARG V=', 'FROM --platform=', '# escape=', '']
  const pieces = ['b', 'b', '$V', ' ', ' AS b', '\\\n', '\\', '"', '`', '\r', '--from=b ', '<<E', '0', ' / /']
  let accepted = 0
  for (let seed = 1; seed <= 3_000; seed++) {
    const random = seededRandom(seed)
    const any = (items: readonly string[]): string => items[Math.floor(random() * items.length)] ?? ''
    const file = Array.from({ length: 3 }, () => any(starts) + any(pieces) + any(pieces) + any(pieces)).join('\n')
    const text = await Promise.resolve()
      .then(() => confine(file).text)
      .catch(() => '')
    accepted += Number(text !== '')
    for (const [, source = ''] of text.matchAll(
      /(?:^|\n)(?:FROM (?:--platform=\S+ )?|(?:ONBUILD )?COPY (?:--\S+ )*?--from=)(\S+)/g,
    ))
      assert.match(source, /^(?:ns\.skein\.invalid\/shop\/|skein-stage-)/, `seed ${seed}`)
  }
  t.ok(accepted > 100)
})

t.test('a restarted proxy reads its isolation rules back, and the chains are deleted with the last bridge', async (t) => {
  const isolated = [{ device: 'br-1', range: '10.208.2.0/23' }]
  const open = Array.from({ length: 16 }, (_, at) => ({ protocol: 'tcp' as const, port: at + 1 }))
  const plan = { isolated, others: ['docker0'], nodes: ['10.0.0.2'], open }
  // The iptables script of node `n1`, converted to what iptables-save would print. The last argument is the existing rules.
  const saved = isolationScript('n1', plan, '').replaceAll('-I ', '-A ')
  t.strictSame([isolatedBridgesIn('n1', saved), isolatedBridgesIn('n2', saved)], [isolated, []])
  // One iptables rule holds at most 15 ports.
  t.equal(saved.match(/--dports/g)?.length, 2)
  const removal = isolationScript('n1', { ...plan, isolated: [] }, saved)
  t.strictSame([removal.match(/^-D/gm)?.length, removal.match(/^-X/gm)?.length, removal.match(/^-[AI]/gm)], [2, 5, null])
})
