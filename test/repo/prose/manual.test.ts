/**
 * Checks that the documentation matches the code (exit codes, limits and file names), stays short, and names a release only
 * where it must. `page` reads a Markdown page under docs/.
 */
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { releaseVersion } from '../../../lib/base/version.js'
import { sessionlessMs } from '../../../lib/control/dispatcher/node-liveness.js'
import { exitCodes } from '../../../lib/frontends/cli/index.js'
import { valueBytesMax } from '../../../lib/model/apps/kv.js'
import { defaultClusterSettings } from '../../../lib/model/cluster.js'
import { payloadBytesMax } from '../../../lib/model/data/payload.js'
import { replicasMax } from '../../../lib/model/spec/mode.js'
import { networksMax, networksOfClusterMax } from '../../../lib/model/traffic/network.js'
import { commandBytesMax } from '../../../lib/protocol/store/command-codec.js'
import { keyBytesMax } from '../../../lib/protocol/store/resources/kv/ops.js'
import { documents, page, read, root } from '../../support/documents.js'

t.test('cli.md lists exactly the existing exit codes', async (t) => {
  const codes = [...page('reference/cli').matchAll(/^\| (\d+) \|/gm)].map(([, code]) => Number(code))
  t.strictSame(codes, Object.values(exitCodes))
})

t.test('limits.md matches the limits in the code', async (t) => {
  const bound = (what: string): string | undefined =>
    page('reference/limits')
      .split('\n')
      .find((line) => line.startsWith(`| ${what}`))
      ?.split('|')[2]
      ?.trim()
  const { heartbeatMs, graceFactor, pauseToleranceMs, taskHistory } = defaultClusterSettings
  t.equal(bound('replicas of a service'), replicasMax.toLocaleString('en'))
  t.equal(bound('a key'), `${keyBytesMax} bytes`)
  t.equal(bound('a value'), `${valueBytesMax / 2 ** 20} MiB`)
  const { secret, config } = payloadBytesMax
  t.equal(bound('a secret, a config'), `${secret / 2 ** 10} KiB, ${(config / 2 ** 10).toLocaleString('en')} KiB`)
  t.equal(bound('networks of a cluster'), `${networksOfClusterMax.toLocaleString('en')}, ${networksMax}`)
  t.equal(bound('one write'), `${commandBytesMax / 2 ** 20} MiB`)
  t.equal(bound('ended tasks'), String(taskHistory))
  const silences = `degraded after ${(heartbeatMs * graceFactor) / 1_000} s of silence, down after at most ${pauseToleranceMs / 1_000} s`
  t.equal(bound("a worker's heartbeat"), `every ${heartbeatMs / 1_000} s; ${silences}`)
  t.equal(bound('a worker that reaches members'), `degraded, then down after ${sessionlessMs / 60_000} min`)
})

t.test('every source file that the design documents name exists', async (t) => {
  const text = documents
    .filter((path) => /^(ARCHITECTURE|CONTRIBUTING|DEPENDENCIES|contributing|docs\/concepts\/decisions)/.test(path))
    .map(read)
    .join('\n')
  const named = [...text.matchAll(/`(?!(?:lib|test|examples|skein|scripts)\/)([a-z-]+(?:\/[a-z-]+)+)(?:\.ts)?`/g)].map(
    ([, path]) => path as string,
  )
  t.not(named.length, 0)
  for (const path of named) t.ok(existsSync(`${root}/lib/${path}`) || existsSync(`${root}/lib/${path}.ts`), path)
})

const guides = documents.filter((path) => path.startsWith('docs/guides/'))
const wordsIn = (path: string) => read(path).trim().split(/\s+/).length

t.test('each guide has at most 2,500 words; delete whole passages, and never shorten a sentence for it', async (t) => {
  t.strictSame(
    guides.filter((path) => wordsIn(path) > 2_500),
    [],
  )
})

t.test('the guides have at most 78,000 words in all, so that splitting a page is no way to add more', async (t) => {
  const words = guides.reduce((total, path) => total + wordsIn(path), 0)
  t.ok(words <= 78_000, `${words} words`)
})

const tarball = `skein-${releaseVersion}.tgz`

t.test("install commands name this release's tarball, because a wildcard can match an older one", async (t) => {
  const examples = readdirSync(join(root, 'examples'), { recursive: true, encoding: 'utf8' })
    .filter((path) => /(README\.md|Dockerfile)$/.test(path) && !path.includes('node_modules'))
    .map((path) => `examples/${path}`)
  const named = [...documents, ...examples].flatMap((path) =>
    (read(path).match(/\bskein-(?!VERSION)\S*?\.tgz/g) ?? []).map((name) => ({ path, name })),
  )
  t.ok(named.some(({ path }) => path === 'README.md'))
  t.strictSame(
    named.filter(({ name }) => name !== tarball),
    [],
  )
})

/** The releases and numbered feature levels that a page names, outside the tarball and sections on formats. */
function releasesIn(text: string): string[] {
  const prose = text
    .replace(/^#+ The format of .*\n(?:(?!#).*\n)*/gm, '')
    .replace(/\]\([^)]*\)/g, '')
    .replaceAll(tarball, '')
  return prose.match(/(?<![\d.])0\.\d+\.\d+(?!\.?\d)|\b(?:skein|release) \d+\.\d+|\blevels?\s+\d+/gi) ?? []
}

t.test('only the pages on upgrades and formats name a release or a feature level', async (t) => {
  const exempt = ['docs/guides/upgrade.md', 'docs/reference/upgrade-precautions.md', 'docs/reference/backup-format.md']
  for (const path of documents.filter((each) => /^(README|SECURITY|docs\/)/.test(each) && !exempt.includes(each))) {
    t.strictSame(releasesIn(read(path)), [], path)
  }
  t.strictSame(releasesIn('Since 0.7.0, it needs [feature level](upgrade.md) 7.'), ['0.7.0', 'level 7'])
  t.strictSame(releasesIn('It listens on 0.0.0.0 or 127.0.0.1 within 0.5 s.'), [])
})

t.test('each feature that stability.md lists as a preview is marked as one in its guide', async (t) => {
  const features = page('reference/stability').match(/^\| \[.*(?=\| preview \|)/gm) ?? []
  const linked = features.join().match(/(?<=\]\()[^)#]+/g) ?? []
  t.not(linked.length, 0)
  for (const guide of linked) t.ok(/\[previews?\]\([^)]*stability\.md/.test(read(join('docs/reference', guide))), guide)
})

t.test('every test that stability.md relies on exists', async (t) => {
  const [, table = ''] = read('test/README.md').split('## The main tests of each feature')
  const names = table.match(/(?<=[|,] `)[\w./-]+(?=`)/g) ?? []
  t.not(names.length, 0)
  for (const name of names) t.ok(existsSync(`${root}/test/${name}`) || existsSync(`${root}/test/${name}.test.ts`), name)
})
