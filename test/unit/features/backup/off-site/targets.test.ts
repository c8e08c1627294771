/**
 * Tests the storage targets of off-site backups: URLs, S3 credentials and the parsing of S3 listings. `hush` stands for a secret,
 * which must never appear in an error.
 */
import { inspect } from 'node:util'
import * as fc from 'fast-check'
import t from 'tap'
import { isSkeinError } from '../../../../../lib/base/errors.js'
import { resolveTarget } from '../../../../../lib/features/backup/off-site/open-target.js'
import { parseListPage, parseS3Error } from '../../../../../lib/features/backup/off-site/s3-responses.js'
import { bucketUrl } from '../../../../../lib/features/backup/off-site/s3-target.js'

const env = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'hush' }

t.test('environment variables fill in missing options, and credentials from the two sources are never mixed', async (t) => {
  const more = { AWS_SESSION_TOKEN: 'token', AWS_REGION: '', AWS_DEFAULT_REGION: 'eu-west-1', AWS_ENDPOINT_URL: 'http://a' }
  const s3Of = (s3?: object, extra = {}) => resolveTarget({ url: 's3://b1/p/', s3 }, { ...env, ...more, ...extra }).s3
  t.same(s3Of(), { accessKeyId: 'id', secretAccessKey: 'hush', sessionToken: 'token', region: 'eu-west-1', endpoint: 'http://a' })
  t.match(s3Of({}, { AWS_REGION: 'r', AWS_ENDPOINT_URL_S3: 'http://b' }), { region: 'r', endpoint: 'http://b' })
  t.equal(s3Of({ accessKeyId: 'mine', secretAccessKey: 'too' }).sessionToken, undefined)
  t.throws(() => s3Of({ accessKeyId: 'mine' }), /set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY/)
})

t.test('an invalid target is rejected without echoing it in the error', async (t) => {
  const urls = [
    '/hush',
    'https://hush',
    's3://id:hush@b1/p',
    's3://',
    's3://b1/../hush',
    's3://b1//hush',
    'file://hush/p',
    'file:hush',
  ]
  const others = [
    { endpoint: 'https://id:hush@host' },
    { endpoint: 'hush:9000' },
    { region: 'hush/' },
    { sessionToken: 'hush\n' },
  ]
  const long = `s3://b1/${'hush'.repeat(250)}`
  for (const input of [...[...urls, long].map((url) => ({ url })), ...others.map((s3) => ({ url: 's3://b1', s3 }))]) {
    const error = t.throws(() => resolveTarget(input, env), { code: 'ERR_SKEIN_INVALID_OPTION' })
    t.notMatch(inspect(error), 'hush')
  }
  const property = fc.property(fc.constantFrom('s3://b1/', 'file:///', ''), fc.string({ unit: 'binary' }), (start, rest) => {
    try {
      return resolveTarget({ url: start + rest }, env).url.length > 0
    } catch (error) {
      return isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION')
    }
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 500 }))
})

t.test(
  'a bucket is in the host name on Amazon, Alibaba and Tencent, but in the path on other servers or if it has a dot on Amazon',
  async (t) => {
    t.equal(bucketUrl('shop', 'eu-west-1', undefined), 'https://shop.s3.eu-west-1.amazonaws.com')
    t.equal(bucketUrl('shop.example', 'cn-north-1', undefined), 'https://s3.cn-north-1.amazonaws.com.cn/shop.example')
    t.equal(bucketUrl('shop', 'auto', 'https://oss-cn-hongkong.aliyuncs.com/'), 'https://shop.oss-cn-hongkong.aliyuncs.com')
    t.equal(bucketUrl('shop-1', 'auto', 'https://cos.ap-tokyo.myqcloud.com'), 'https://shop-1.cos.ap-tokyo.myqcloud.com')
    t.equal(bucketUrl('shop', 'auto', 'http://127.0.0.1:9000/s3/'), 'http://127.0.0.1:9000/s3/shop')
  },
)

t.test('a full page of an S3 listing keeps every key as it is', async (t) => {
  const keys = ['007', ' a ', 'true', '&lt;', ...Array.from({ length: 996 }, (_, at) => `a&b/${at}`)]
  const rest = '<ETag>&quot;e&quot;</ETag><LastModified>2030-01-01T00:00:00.000Z</LastModified><Size>7</Size>'
  const entries = keys.map((key) => `<Contents><Key>${key.replace('&', '&amp;')}</Key>${rest}</Contents>`)
  const keysIn = (inner: string) =>
    parseListPage(Buffer.from(`<?xml version="1.0"?>\n<ListBucketResult>${inner}</ListBucketResult>`))?.objects.map(
      ({ key }) => key,
    )
  for (let page = 0; page < 3; page++) t.strictSame(keysIn(entries.join('\n')), keys)
  t.strictSame(keysIn(''), [])
})

t.test('a page of an S3 listing is parsed completely or not at all', async (t) => {
  const entry =
    '<Contents><Key>a&amp;&#34;&#x27;</Key><LastModified>2030-01-01T00:00:00.000Z</LastModified><Size>7</Size></Contents>'
  const more = '<IsTruncated>true</IsTruncated><NextContinuationToken>n</NextContinuationToken>'
  const page = Buffer.from(`<ListBucketResult xmlns="x">${more}${entry}</ListBucketResult>\n`)
  t.same(parseListPage(page), { objects: [{ key: 'a&"\'', sizeBytes: 7, modifiedAtMs: Date.UTC(2030, 0) }], next: 'n' })
  t.equal(parseListPage(Buffer.from(String(page).replace('>n<', '><'))), undefined, 'a further page needs a token')
  t.notOk([...page.keys()].slice(0, -1).some((length) => parseListPage(page.subarray(0, length)) !== undefined))
  const junk = fc.oneof(fc.string(), fc.stringMatching(/^&#x?[0-9a-f]{1,9};$/))
  const property = fc.property(fc.nat(page.length), junk, (at, text) => {
    const changed = Buffer.concat([page.subarray(0, at), Buffer.from(text), page.subarray(at)])
    parseS3Error(Buffer.from(`<Error><Code>${text}</Code></Error>`))
    return (parseListPage(changed)?.objects ?? []).every(({ sizeBytes }) => Number.isSafeInteger(sizeBytes))
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 1_000 }))
})

t.test("an error's code is found although its body is not strict XML", async (t) => {
  const error = '<Error><Code>NoSuchKey</Code><Message>a & b</Message></Error>'
  for (const body of [error, `\n<?xml version="1.0"?>${error}`, `<ErrorResponse>${error}</ErrorResponse>`])
    t.equal(parseS3Error(Buffer.from(body)).code, 'NoSuchKey', body)
  for (const body of ['', 'Bad Gateway', '<html><body>502<br></html>']) t.equal(parseS3Error(Buffer.from(body)).code, '', body)
})
