/**
 * Tests the S3 client for off-site backups against the paging, retries, limits, regions and clock skew that Amazon documents.
 * `S3StandIn` is a fake S3 server: `seen` lists its requests, and a `fault` hook that returns true replaces the normal response.
 * `write` stores one backup (a "run") in the target.
 */
import { randomBytes } from 'node:crypto'
import { inspect } from 'node:util'
import t, { type Test } from 'tap'
import { systemClock } from '../../../../../lib/base/system.js'
import { markTarget } from '../../../../../lib/features/backup/leader/stored-target.js'
import { listRuns, verifyRun } from '../../../../../lib/features/backup/off-site/read-run.js'
import { type Bucket, s3Target } from '../../../../../lib/features/backup/off-site/s3-target.js'
import { freePort } from '../../../../support/ports.js'
import { S3StandIn, sendS3Error } from '../../../../support/s3-stand-in.js'
import { groupOf, key, write } from '../../../../unit/features/backup/off-site/support.js'

const limits = { attempts: 4, firstMs: 1, maxMs: 2, stallMs: 30_000 }
const body = [randomBytes(100_000), randomBytes(5)]

async function start(t: Test) {
  const server = await S3StandIn.start(t)
  const open = (more: Partial<Bucket> = {}, input = limits) =>
    s3Target({ url: 's3://vault/shop', bucket: 'vault', prefix: 'shop/', ...server.s3, ...more }, systemClock, input)
  return { server, open, target: open() }
}

t.test('listing follows pagination, with any characters in the prefix', async (t) => {
  const { server, open } = await start(t)
  const prefix = 'a b+c&d/<ü>"%41\'*?#/'
  const keys = Array.from({ length: 2_500 }, (_, at) => `runs/${1_000 + at}`)
  for (const name of [...keys.slice(1), 'other']) server.objects.set(prefix + name, { body: Buffer.of(1), at: new Date() })
  await open({ prefix }).put('runs/1000', [Buffer.of(1)])
  t.same(
    (await open({ prefix }).list('runs/')).map(({ key }) => key),
    keys,
  )
  // One upload and three pages.
  t.equal(server.seen.length, 4)
  const page =
    '<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>a</NextContinuationToken></ListBucketResult>'
  server.fault = (_, response) => Boolean(response.end(page))
  await t.rejects(open().list('runs/'), /repeats a page/)
  server.fault = (_, response) => Boolean(response.end('<html>Welcome</html>'))
  await t.rejects(open().list('runs/'), /after 4 attempts, the server has sent an incomplete list/)
})

t.test('a backup succeeds although every request fails once', async (t) => {
  const faults: Record<string, NonNullable<S3StandIn['fault']>> = {
    SlowDown: (_, response) => sendS3Error(response, 503, 'SlowDown'),
    InternalError: (_, response) => sendS3Error(response, 500, 'InternalError'),
    RequestTimeout: (_, response) => sendS3Error(response, 400, 'RequestTimeout'),
    'a proxy': (_, response) => Boolean(response.writeHead(502).end('Bad Gateway')),
    Cloudflare: (_, response) => Boolean(response.writeHead(522).end()),
    BadDigest: (_, response) => sendS3Error(response, 400, 'BadDigest'),
    'Cloudflare R2': (_, response) => sendS3Error(response, 400, 'ClientDisconnect'),
    'Backblaze B2': (_, response) =>
      Boolean(
        response
          .writeHead(400)
          .end('<Error><Code>InvalidRequest</Code><Message>The request body was too small</Message></Error>'),
      ),
    'a reset': ({ request }) => Boolean(request.socket.resetAndDestroy()),
    'a cut body': (_, response) =>
      Boolean(response.writeHead(200, { 'content-length': 9 }).socket?.end('HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\ncut')),
  }
  for (const [name, fault] of Object.entries(faults)) {
    const { server, target } = await start(t)
    const failed = new Set<string>()
    server.fault = (seen, response) => {
      const request = `${seen.method} ${seen.request.url}`
      return !failed.delete(request) && Boolean(failed.add(request)) && fault(seen, response)
    }
    await write(target, { volumes: { rows: Buffer.concat(body) } })
    t.same((await verifyRun(target, { key })).volumes, ['rows'], name)
  }
})

// A backup waits out an outage of up to 15 minutes, without reading the volume again.
for (const [minutes, isOutlasted] of [
  [14, true],
  [16, false],
] as const)
  t.test(`an outage of ${minutes} minutes ${isOutlasted ? 'delays' : 'fails'} a backup`, async (t) => {
    const { server, target } = await start(t)
    let [nowMs, reads] = [0, 0]
    const clock = { ...systemClock, now: () => nowMs, after: (_ms: number, action: () => void) => systemClock.after(0, action) }
    server.fault = ({ key }, response) => {
      if (!key.endsWith('00000002') || nowMs >= minutes * 60_000) return false
      nowMs += 15_000
      return sendS3Error(response, 503, 'SlowDown')
    }
    const rows = () => {
      reads++
      return groupOf('rows', Buffer.concat(body))
    }
    const warnings: unknown[] = []
    const written = write(target, { volumes: { rows }, clock, onRetry: (error) => warnings.push(error) })
    if (isOutlasted) t.same((await written.then(() => verifyRun(target, { key }))).volumes, ['rows'])
    else await t.rejects(written, /503 SlowDown/)
    t.same([reads, warnings.length], [1, 1])
  })

t.test('a persistent failure exhausts the retries, and the error names the cause', async (t) => {
  const { server, open, target } = await start(t)
  server.fault = (_, response) => sendS3Error(response, 503, 'SlowDown')
  await t.rejects(target.put('a', body), /after 4 attempts, the server is busy or failing.*\(503 SlowDown\)/)
  t.equal(server.seen.length, 4)
  const impatient = () => open({}, { ...limits, stallMs: 50 })
  server.fault = () => true
  await t.rejects(impatient().put('a', body), /ETIMEDOUT/, 'no answer')
  server.fault = (_, response) => response.writeHead(200, { 'content-length': 9 }).write('a') || true
  await t.rejects(impatient().get('a'), /ETIMEDOUT/, 'a stall within the body')
  await t.rejects(open({ endpoint: `http://127.0.0.1:${await freePort()}` }).list('runs/'), /ECONNREFUSED.*AWS_ENDPOINT_URL/)
  const stop = new AbortController()
  server.fault = () => stop.abort() === undefined
  await t.rejects(target.get('a', stop.signal), { code: 'ERR_SKEIN_ABORTED' })
})

t.test('a rejected request is not retried, and its error shows no credentials', async (t) => {
  const { server, open, target } = await start(t)
  const rejections = [
    [{ accessKeyId: 'another' }, /the key is wrong/],
    [{ bucket: 'absent' }, /the bucket does not exist/],
    [{ sessionToken: 'the-secret-token' }, /the session token is wrong or has expired/],
  ] as const
  for (const [more, message] of rejections) {
    const error = await open(more)
      .get('a')
      .catch((error: unknown) => error)
    t.match(error, { code: 'ERR_SKEIN_STORAGE', message })
    t.notMatch(inspect(error, { depth: null }), 'the-secret')
  }
  t.equal(server.seen.length, rejections.length)
  t.equal(await target.get('a'), undefined, 'a missing object is not an error')
  server.sessionToken = 'token'
  await open({ sessionToken: 'token' }).put('a', body)
  t.match(server.seen.at(-1)?.request.headers.authorization, /SignedHeaders=[^,]*x-amz-security-token/)
})

t.test('the region and the time are learnt from the server, and Object Lock gets its digest', async (t) => {
  const { server, open, target } = await start(t)
  Object.assign(server, { region: 'eu-central-1', aheadMs: -3 * 3_600_000, hasObjectLock: true })
  await target.put('a', body)
  await target.put('b', body)
  // Two uploads, and one retry each to correct the region and the clock.
  t.equal(server.seen.length, 4)
  t.same(await target.get('b'), Buffer.concat(body))
  server.fault = (_, response) => sendS3Error(response, 403, 'RequestTimeTooSkewed')
  await t.rejects(open().get('a'), /clock differs from the server's/)
  server.fault = (_, response) => sendS3Error(response, 301, 'PermanentRedirect')
  await t.rejects(open().get('a'), /the bucket is elsewhere; check AWS_REGION/)
})

t.test('a full bucket fails the backup, and earlier backups stay intact', async (t) => {
  const { server, open } = await start(t)
  const target = open({ prefix: `${'p'.repeat(899)}/` })
  const { run } = (await write(target)).manifest
  server.availableBytes = 50_000
  const failed = await write(target, { volumes: { rows: Buffer.concat(body) } }).catch((error: unknown) => error)
  t.match(failed, { message: /the target is full.*\(507 XMinioStorageFull\)/ })
  t.same(
    (await listRuns(target)).flatMap(({ name, state }) => (state === 'unfinished' ? [] : name)),
    [run],
  )
  await t.resolves(verifyRun(target, { key }))
})

t.test("a refusal has the provider's message, without the credentials and the location", async (t) => {
  const { server, target } = await start(t)
  const failWith = (message: string): Promise<unknown> => {
    server.fault = (_, response) => sendS3Error(response, 403, 'AccessDenied', `<Message>${message}</Message>`)
    return target.get('a').catch((error: unknown) => inspect(error))
  }
  t.match(
    await failWith('Cannot download file, download cap exceeded.'),
    /Caps & Alerts \(403 AccessDenied: Cannot download file/,
  )
  const output = await failWith('the-key-id\n(the-secret-key, Signature=f00d) may not read vault/shop/a')
  t.match(output, '403 AccessDenied: *** (***, Signature=***')
  t.match(output, 'may not read ***/***/a')
  t.notMatch(output, /the-key-id|the-secret-key|f00d/)
})

t.test('a target is accepted only if it lists what was written', async (t) => {
  const { server, open, target } = await start(t)
  // `markTarget` validates a backup destination by writing to it and listing what it wrote.
  const mark = (to = target) => markTarget({} as never, to, { isInUse: false, signal: new AbortController().signal })
  const inRuns = () => [...server.objects.keys()].filter((name) => name.includes('runs/'))
  // Both endpoints wrongly include the bucket's name, the second URL-encoded.
  for (const [path, advice] of [
    ['vault', /remove the bucket's name from AWS_ENDPOINT_URL/],
    ['%76ault', /was written, but is not listed/],
  ] as const) {
    const wrong = open({ endpoint: `${server.s3.endpoint}/${path}` })
    await t.rejects(mark(wrong), advice)
    await t.rejects(write(wrong, { volumes: { rows: Buffer.concat(body) } }), advice)
    t.same(inRuns(), [], 'no objects are left behind')
  }
  server.fault = ({ key, request }, response) => {
    if (key !== '') return false
    if (!request.url?.includes('runs')) return sendS3Error(response, 403, 'AccessDenied')
    return inRuns().length === 0 && sendS3Error(response, 404, 'NoSuchKey')
  }
  await t.resolves(mark(), 'a narrow policy, on a server that reports an empty folder as missing')
  t.same(inRuns(), [])
})

t.test('the 307 of a new bucket corrects the region', async (t) => {
  for (const headers of [
    { 'x-amz-bucket-region': 'eu-west-1' },
    { location: 'https://vault.s3-eu-west-1.amazonaws.com/shop/a' },
  ]) {
    const { server, open } = await start(t)
    server.fault = ({ request }, response) =>
      Boolean((request.headers.authorization?.includes('/eu-west-1/') ? response : response.writeHead(307, headers)).end())
    const target = open({ region: 'us-east-1' })
    await Promise.all([target.put('a', body), target.put('b', body)])
    t.equal(server.seen.length, 4)
  }
})

t.test('a locked bucket can be marked again, and only new keys leave a probe in it', async (t) => {
  const { server, target } = await start(t)
  const { signal } = new AbortController()
  const mark = (hasSameKeys: boolean) => markTarget({} as never, target, { isInUse: true, hasSameKeys, signal })
  let mayWrite = true
  server.fault = ({ method, key }, response) => {
    if (method === 'GET') return false
    if (server.objects.has(key)) return sendS3Error(response, 403, 'ObjectLockedByBucketPolicy')
    return !mayWrite && sendS3Error(response, 403, 'AccessDenied')
  }
  const marker = await mark(false)
  t.same([await mark(true), server.objects.size], [marker, 1])
  t.same([await mark(false), server.objects.size], [marker, 2])
  mayWrite = false
  await t.rejects(mark(false), /access is denied/)
})
