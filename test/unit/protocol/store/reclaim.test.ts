/**
 * Tests that, from feature level 6, the store deletes history before it refuses a write at a quota or cluster limit. History
 * means old releases (past deploys of a stack), their blobs (image layers or files), image tags and completed queue jobs.
 *
 * `TenantCluster(namespaces, level)` simulates a cluster, and its `write` creates or updates the service `NAMESPACE/NAME`. Each
 * test blob is identified by one digit.
 */
import t from 'tap'
import { checkEndStateQuotas } from '../../../../lib/control/manager/api/present/end-state.js'
import { planBlobs } from '../../../../lib/features/blobs/leader/placement.js'
import { keyIn } from '../../../../lib/model/apps/lease.js'
import { jobKey } from '../../../../lib/model/apps/queue.js'
import { blobsMax } from '../../../../lib/model/data/blob.js'
import { findNamespace } from '../../../../lib/protocol/store/resources/namespace/queries.js'
import { usageOf } from '../../../../lib/protocol/store/resources/namespace/quotas.js'
import { TenantCluster } from './tenant-cluster.js'

const digestOf = (digit: number): string => `sha256:${String(digit).repeat(64)}`
const digitsIn = ({ tables }: TenantCluster, namespace: string) =>
  Array.from(tables.blobsIn(namespace), ({ digest }) => digest.at(-1)).join('')

function upload(cluster: TenantCluster, namespace: string, digit: number, sizeBytes = 1): void {
  const blob = { namespace, digest: digestOf(digit), id: `b${digit}` }
  cluster.nowMs += 1_000
  cluster.apply(
    { op: 'blob.reserve', ...blob, sizeBytes, sealed: new Uint8Array() },
    { op: 'blob.store', ...blob, file: 'f', node: 'n' },
  )
}

/** Deploys a release that uses the blob `digit`, and records the outcome of the previous release. */
function release(cluster: TenantCluster, digit: number, previousOutcome: 'succeeded' | 'failed'): void {
  const of = { namespace: 'shop', stack: 'app', id: `r${digit}` }
  upload(cluster, 'shop', digit)
  cluster.apply({
    op: 'release.begin',
    ...of,
    by: '',
    since: cluster.tables.version,
    scaled: [],
    replaced: { outcome: previousOutcome, reason: '' },
  })
  const task = { image: 'app', localImage: { name: 'app', ids: {}, stored: digestOf(digit) } }
  cluster.write('shop/web', { labels: { 'com.docker.stack.namespace': 'app' }, task })
  cluster.apply({ op: 'release.report', ...of, stage: 'written' })
}

t.test('the layers of old releases are evicted, but never those of the last successful release', async (t) => {
  const [older, cluster] = [5, 6].map((level) => new TenantCluster({ shop: { quota: { blobBytes: 3 } } }, level)) as [
    TenantCluster,
    TenantCluster,
  ]
  // Release 1 succeeds, release 2 fails, and release 3 is current. So only blob 2 may be evicted.
  for (const each of [older, cluster]) for (const digit of [1, 2, 3]) release(each, digit, digit === 2 ? 'succeeded' : 'failed')
  t.throws(() => upload(older, 'shop', 4), /blobBytes/)
  t.throws(() => upload(cluster, 'shop', 4, 2), /even without its old releases/)
  t.equal(digitsIn(cluster, 'shop'), '123', 'a refusal drops nothing')
  release(cluster, 4, 'failed')
  t.strictSame([digitsIn(cluster, 'shop'), Array.from(cluster.tables.releases(), ({ number }) => number)], ['134', [1, 3, 4]])
})

t.test('a blob that is missing after a restore pauses garbage collection only in its own namespace', async (t) => {
  const cluster = new TenantCluster({ shop: {}, blog: {} }, 6)
  const { tables } = cluster
  release(cluster, 1, 'succeeded')
  for (const blob of tables.blobs())
    tables.write({ kind: 'blob', key: `shop/${blob.digest}`, record: { ...blob, isRestored: true } })
  for (const namespace of ['shop', 'blog']) upload(cluster, namespace, 2)
  cluster.nowMs += 4_000_000
  cluster.apply(...planBlobs(tables, cluster.nowMs).ops)
  t.strictSame([digitsIn(cluster, 'shop'), digitsIn(cluster, 'blog'), planBlobs(tables, cluster.nowMs).ops], ['12', '', []])
})

t.test(
  'completed jobs are evicted: a namespace’s own at its quota, and from the largest history at the shared limit',
  async (t) => {
    const mebibyte = 2 ** 20
    const ample = { quota: { queueBytes: 200 * mebibyte } }
    const cluster = new TenantCluster({ large: ample, small: ample, tight: { quota: { queues: 1, queueJobs: 1 } }, late: {} }, 6)
    const { tables } = cluster
    // Adds a job. Only the first two fields of its tuple matter here: the id and the data.
    const add = (namespace: string, id: string, queue = 'q', sizeBytes = 0) =>
      cluster.apply({ op: 'queue.add', namespace, queue, jobs: [[id, new Uint8Array(sizeBytes), 0, 0, '', [1, 0, 0, 0]]] })
    const complete = (namespace: string, id: string, sizeBytes: number): void => {
      add(namespace, id)
      const job = tables.queues.index(keyIn(namespace, 'q')).get(id)!
      tables.write({
        kind: 'queueJob',
        key: jobKey(job.queue, id),
        record: { ...job, state: 'completed', data: 'x'.repeat(sizeBytes) },
      })
    }
    const counts = () => ['large', 'small', 'tight', 'late'].map((name) => tables.queues.use.jobs.of(name))
    // Fill the 128 MiB that the namespaces share almost completely.
    complete('small', 'a', 28 * mebibyte - 1_000)
    for (const id of 'ab') complete('large', id, 50 * mebibyte)
    complete('tight', 'a', 1)
    add('tight', 'b', 'other')
    t.throws(() => add('tight', 'c', 'other'), /queueJobs/)
    t.strictSame(counts(), [2, 1, 1, 0])
    add('late', 'a', 'q', 2_000)
    t.strictSame(counts(), [1, 1, 1, 1])
  },
)

t.test('volumes count from the specs, and a namespace that is then over its quota works without growth', async (t) => {
  const cluster = new TenantCluster({ shop: { quota: { volumes: 1 } }, blog: { quota: { volumes: 1 } } }, 5)
  const { tables } = cluster
  const mounting = (...sources: string[]) => ({
    image: 'app',
    mounts: sources.map((source, at) => ({ type: 'volume', source, target: `/${at}` }) as const),
  })
  cluster.write('shop/all', { mode: 'global', task: mounting('aa', 'bb') })
  cluster.apply({ op: 'cluster.level', level: 6 })
  t.match(usageOf(tables, 'shop').volumes, { used: 2, limit: 1 })
  cluster.write('shop/all', { mode: 'global', task: mounting('bb', 'aa') })
  t.throws(() => cluster.write('shop/more', { task: mounting('cc') }), /quota volumes/)
  const services = ['a', 'b'].map((name) => ({ name, task: mounting(name + name) }))
  t.throws(() => checkEndStateQuotas(tables, findNamespace(tables, 'blog'), { services }), /service b: over the quota volumes/)
  const task = mounting('slot-{{.Task.Slot}}')
  cluster.write('blog/db', { task })
  t.throws(() => cluster.write('blog/db', { task, mode: { replicas: 2 } }), /quota volumes/)
})

function tag(cluster: TenantCluster, name: string, digit: number): void {
  const image = { namespace: 'shop', digest: digestOf(digit), platform: 'linux/amd64', layers: [], isBuilt: true }
  cluster.apply({ op: 'image.tag', ...image, name })
}

t.test('the image quota evicts an old tag, but no release', async (t) => {
  const cluster = new TenantCluster({ shop: { quota: { images: 2 } } }, 6)
  for (const digit of [1, 2, 3, 4, 5]) {
    release(cluster, digit, digit === 2 ? 'succeeded' : 'failed')
    if (digit > 2) tag(cluster, `app:${digit}`, digit)
  }
  t.strictSame(
    [digitsIn(cluster, 'shop'), Array.from(cluster.tables.imageTags(), ({ name }) => name)],
    ['12345', ['app:4', 'app:5']],
  )
})

t.test('an abandoned upload is evicted, but not while a deploy may still use it', async (t) => {
  const cluster = new TenantCluster({ shop: { quota: { blobs: 2 } } }, 6)
  release(cluster, 1, 'succeeded')
  upload(cluster, 'shop', 2)
  t.throws(() => upload(cluster, 'shop', 3), /quota blobs/)
  cluster.nowMs += 600_000
  upload(cluster, 'shop', 3)
  t.equal(digitsIn(cluster, 'shop'), '13')
})

t.test('at the cluster’s blob limit the largest history is evicted first, and blobs in use never are', async (t) => {
  const cluster = new TenantCluster({ shop: {}, blog: {}, late: {} }, 6)
  const { tables } = cluster
  upload(cluster, 'blog', 1)
  cluster.nowMs += 4_000_000
  for (const digit of [1, 2, 3, 4]) release(cluster, digit, digit === 2 ? 'succeeded' : 'failed')
  upload(cluster, 'late', 1)
  const fresh = tables.blob(digestOf(1), 'late')!
  for (let at = tables.blobCount(); at < blobsMax; at++)
    tables.write({ kind: 'blob', key: `busy/${at}`, record: { ...fresh, namespace: 'busy', digest: `${at}` } })
  const left = () => ['shop', 'blog'].map((name) => digitsIn(cluster, name))
  upload(cluster, 'late', 2)
  t.strictSame(left(), ['14', '1'])
  for (const digit of [3, 4]) upload(cluster, 'late', digit)
  t.throws(() => upload(cluster, 'late', 5), /ERR_SKEIN_TOO_LARGE/)
  t.strictSame(left(), ['14', ''])
})
