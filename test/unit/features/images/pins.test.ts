/**
 * Tests image references, pinning, cleanup and pull progress. A "pin" fixes a service's tag to a digest, or to each node's local
 * image id. `choosePin` takes the image, the registry's response, each node's image, and optionally the previous pin and the
 * digest that the tag has in other services. It returns undefined if the image is unavailable.
 *
 * A "mark" is a tag with which a cluster labels an image as its own. An "unproven" digest may come from a local build, and so be
 * unknown to the registry. It is either flagged as such, or equal to the image's id.
 */
import t from 'tap'
import {
  choosePin,
  digestOfTag,
  isLocallyBuilt,
  rebuiltDigests,
  unprovenDigests,
  withoutDigests,
  withoutStandIns,
} from '../../../../lib/features/images/choose-pin.js'
import { canonicalImage, parseImage, parseRegistry, readImage } from '../../../../lib/model/data/image.js'
import {
  isForeign,
  KeepList,
  markerTagOf,
  markOf,
  namesToDelete,
  variantName,
} from '../../../../lib/runtime/drivers/docker/images/image-marks.js'
import { PullProgress } from '../../../../lib/runtime/drivers/docker/images/image-pull.js'

const digest = `sha256:${'a'.repeat(64)}`

t.test('references are normalized, and malformed ones are refused', async (t) => {
  const cases = {
    nginx: 'docker.io/library/nginx:latest',
    'index.docker.io/team/app:1.2': 'docker.io/team/app:1.2',
    'localhost:5000': 'docker.io/library/localhost:5000',
    '[::1]:5000/a/b__c': '[::1]:5000/a/b__c:latest',
    [`r.test/app:1@${digest}`]: `r.test/app@${digest}`,
  }
  for (const [input, canonical] of Object.entries(cases)) t.equal(canonicalImage(parseImage(input)), canonical)
  for (const bad of ['', 'App', 'a:', 'a/../b', 'a@sha256:1', 'a?b', 'a'.repeat(300)]) t.equal(readImage(bad), undefined, bad)
  t.equal(parseRegistry('https://index.docker.io/v1/'), 'docker.io')
  t.throws(() => parseRegistry('user:secret@r.test'), /expected a host/)
})

t.test('a pin comes from the registry, else from the engines, and changes only with the image', async (t) => {
  const unreachable = { type: 'unreachable', why: '' } as const
  const pulled = new Map([['a', { id: 'i', digest: 'old' }]])
  t.same(choosePin('x', { type: 'found', digest: 'new' }, pulled), { image: 'x@new' })
  t.same(choosePin('x', unreachable, pulled), { image: 'x@old' })
  t.same(choosePin('x', unreachable, pulled, { image: 'x@old' }), { image: 'x@old' })
  t.same(choosePin('x', unreachable, pulled, { image: `x@${digest}` }), { image: `x@${digest}` }, 'no downgrade')
  t.equal(choosePin('x', { type: 'missing', why: '' }, pulled, { image: `x@${digest}` }), undefined, 'the tag was deleted')
  t.same(choosePin('x', unreachable, new Map(), {}, digest), { image: `x@${digest}` }, 'another service has the tag')
  t.equal(choosePin('x', unreachable, new Map([['a', {}]])), undefined)
  t.same(choosePin('x', unreachable, pulled, { image: 'x' }, digest), { image: 'x' }, 'a pin would only restart what runs')
  const local = choosePin('x', undefined, new Map(Object.entries({ a: { id: 'i' }, b: {} })))
  t.same(local?.localImage?.ids, { a: 'i', b: '' })
  t.same(choosePin('x', undefined, new Map(Object.entries({ a: { id: 'i' }, c: {} })), local), local, 'nodes came and went')
  t.same(choosePin('x', undefined, new Map([['a', { id: 'j' }]]), local)?.localImage?.ids, { a: 'j' })
  t.same(choosePin('x', undefined, new Map([['c', { id: 'i' }]]), local), local, 'the stack has moved, with the same image')
  t.same(choosePin('x', undefined, new Map([['c', { id: 'j' }]]), local)?.localImage?.ids, { c: 'j' })
})

t.test("while a service's node is down, another node's image of that name does not replace its local image", async (t) => {
  const was = { image: 'x', localImage: { name: 'x', ids: { a: 'i' } } }
  const [other, own] = [new Map([['b', { id: 'j' }]]), new Map([['a', { id: 'j' }]])]
  // If the service is pinned to a local image of this name, `withoutStandIns` keeps only the nodes and the ids in that pin.
  t.equal(choosePin('x', undefined, withoutStandIns('x', other, was), was), undefined)
  t.same(choosePin('x', undefined, withoutStandIns('x', new Map([['b', { id: 'i' }]]), was), was), was, 'the same image will do')
  t.strictSame(withoutStandIns('x', own, was), own)
  t.strictSame(withoutStandIns('y', other, was), other)
})

t.test("an image that a user or another cluster has tagged loses only this cluster's marker tag", async (t) => {
  const name = `app@${digest}`
  const mark = markOf('ours', 'id', `docker.io/library/app:1@${digest}`)
  const deleted = (...RepoTags: string[]) => namesToDelete('ours', { Id: 'id', RepoTags, RepoDigests: [name] })
  t.same(deleted(), [])
  t.same(deleted(mark), [name, mark])
  t.same(deleted(mark, 'app:1'), [mark])
  t.same(deleted(mark, markOf('theirs', 'id', name)), [mark])
  // The last argument lists the clusters from whose backups this one was restored.
  t.same(namesToDelete('restored', { Id: 'id', RepoTags: [mark], RepoDigests: [name] }, ['ours']), [name, mark])
})

t.test('a restarted download does not count as progress', async (t) => {
  const progress = new PullProgress()
  const take = (current: number) => progress.take({ id: 'a', status: 'Downloading', progressDetail: { current, total: 5e6 } })
  t.same([2e6, 1e6, 3e6].map(take), [true, false, true])
  t.match(progress.message, '3.0 of 5.0 MB')
})

t.test('a digest that may be that of a local build counts only if the registry has it', async (t) => {
  const nodeImages = new Map(
    Object.entries({ containerd: { id: 'i', digest: 'i' }, podman: { id: 'j', digest: 'k', isUnproven: true }, empty: {} }),
  )
  t.same(unprovenDigests(new Map([...nodeImages, ['classic', { id: 'l', digest: 'm' }]])), ['i', 'k'])
  t.same(
    [['i'], ['i', 'k']].map((unknown) => isLocallyBuilt(withoutDigests(nodeImages, unknown))),
    [false, true],
  )
  t.ok(choosePin('x', { type: 'unreachable', why: '' }, nodeImages)?.localImage, 'without an answer, the engine’s image runs')
  t.equal(digestOfTag('nginx', [undefined, 'nginx', `nginx:1@${digest}`, `docker.io/library/nginx:latest@${digest}`]), digest)
  t.equal(digestOfTag('nginx', [`nginx:1@${digest}`]), undefined)
})

t.test('an image with an unproven digest counts as rebuilt only if it is younger than the deploy', async (t) => {
  // Each row has a title, the node's image, and the digests that count as rebuilt. The digest `runs` was deployed at time 10.
  const cases = [
    ['rebuilt', { id: 'new', digest: 'new', createdAtMs: 11 }, ['new']],
    ['rebuilt in Podman', { id: 'i', digest: 'new', isUnproven: true, createdAtMs: 11 }, ['new']],
    ['a stale copy', { id: 'old', digest: 'old', createdAtMs: 9 }, []],
    ['the deployed image, from a clock that is ahead', { id: 'runs', digest: 'runs', createdAtMs: 11 }, []],
    ['pulled into the classic store', { id: 'i', digest: 'new', createdAtMs: 11 }, []],
    ['on an older node, which sends no date', { id: 'new', digest: 'new' }, []],
  ] as const
  for (const [name, local, rebuilt] of cases)
    t.same(rebuiltDigests(new Map([['a', local]]), { digest: 'runs', atMs: 10 }), rebuilt, name)
})

t.test('an image is kept for its id, its digest under any name, a variant, or its tag', async (t) => {
  const keep = new KeepList([`a:1@${digest}`, 'sha256:local', 'built'])
  const reason = (Id: string, ...RepoTags: string[]) => keep.reasonFor({ Id, RepoTags })
  t.equal(reason('sha256:local'), 'id')
  t.equal(reason(digest, 'b:1'), 'digest')
  t.equal(reason('other', variantName('ours', `docker.io/library/a@${digest}`, 'linux/386')), 'digest')
  t.equal(reason('other', variantName('ours', `b@${digest}`, 'linux/386'), 'a:1'), undefined)
  t.equal(reason('other', 'built:latest'), 'tag')
  t.ok(
    isForeign({ Id: 'id', RepoTags: ['mine:1', markerTagOf('ours', 'held', 'id')] }),
    'an image with only a held marker tag still belongs to the user',
  )
})

t.test("unpacking time in containerd's store counts as progress, but not as bytes", async (t) => {
  const progress = new PullProgress()
  progress.take({ id: 'a', status: 'Downloading', progressDetail: { current: 1e6, total: 5e6 } })
  t.ok(progress.take({ id: 'a', status: 'Extracting', progressDetail: { current: 1, units: 's' } }))
  progress.take({ id: 'a', status: 'Pull complete' })
  t.equal(progress.message, '5.0 of 5.0 MB downloaded, 5.0 MB unpacked')
})
