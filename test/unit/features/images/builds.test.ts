/**
 * Tests parts of image builds without an engine: the choice between BuildKit and the classic builder, the decoding of BuildKit's
 * protobuf progress messages, and the pruning of the build cache.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { readDockerfile } from '../../../../lib/model/data/dockerfile.js'
import {
  type CacheGeneration,
  type CacheRecord,
  cacheBytesMax,
  isWorthAFlush,
  planCache,
} from '../../../../lib/runtime/drivers/docker/build/cache-plan.js'
import { chooseBuilder, mayRetryClassic, platformArgs } from '../../../../lib/runtime/drivers/docker/build/choose-builder.js'
import { encodeProtobuf, ProtobufMessage } from '../../../../lib/runtime/drivers/docker/build/protobuf.js'
import { BuildTrace } from '../../../../lib/runtime/drivers/docker/build/trace.js'

const [plain, heredoc] = [readDockerfile('FROM a\nARG TARGETARCH'), readDockerfile('FROM a\nRUN <<A\nA')]
const [old, current] = [
  { Version: '20.10', ApiVersion: '1.41', Os: 'linux', Arch: 'amd64' },
  { Version: '29', ApiVersion: '1.52' },
]
const image = 'app'

t.test("the classic builder never gets BuildKit's syntax", async (t) => {
  t.equal(chooseBuilder(plain, { image }, old), 'buildkit')
  t.equal(chooseBuilder(heredoc, { image, network: 'host' }, current), 'buildkit')
  t.equal(chooseBuilder(plain, { image, network: 'own' }, current), 'classic')
  t.throws(() => chooseBuilder(heredoc, { image, network: 'own' }, current), /heredoc in line 2 needs BuildKit/)
  t.throws(() => chooseBuilder(heredoc, { image }, old), /20.10 knows no heredocs/)
  // `mayRetryClassic` takes the Dockerfile, BuildKit's error and the build's output.
  t.equal(mayRetryClassic(heredoc, 'no BuildKit', []), false)
  t.equal(mayRetryClassic(plain, 'no BuildKit', []), true)
  t.equal(mayRetryClassic(plain, 'exit code: 1', []), false)
  t.equal(mayRetryClassic(plain, 'exit code: 1', ['#2 /etc/hosts: Read-only file system']), true)
  t.equal(mayRetryClassic(plain, 'exit code: 1', ['#2 [2/2] RUN test -f /.dockerenv']), true)
  t.same(platformArgs(plain, { image, platform: 'linux/arm/v7' }, old), { TARGETARCH: 'arm' })
})

t.test('a protobuf message round-trips, and arbitrary bytes fail cleanly', async (t) => {
  t.equal(encodeProtobuf([1, 150], [2, 'hi']).toString('hex'), '08960112026869')
  const same = fc.property(fc.maxSafeNat(), fc.string({ unit: 'grapheme' }), (number, text) => {
    const message = new ProtobufMessage(encodeProtobuf([1, number], [300, encodeProtobuf([2, text])]))
    return message.number(1) === number && message.messages(300)[0]?.text(2) === text
  })
  const clean = fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
    try {
      return Array.isArray(new BuildTrace().linesOf(Buffer.from(bytes)))
    } catch (error) {
      return (error as Error).name === 'RangeError'
    }
  })
  await t.resolves(fc.assert(same, { seed: 1, numRuns: 500 }))
  await t.resolves(fc.assert(clean, { seed: 1, numRuns: 2_000 }))
})

t.test('each step is printed once, and its output carries its number', async (t) => {
  const trace = new BuildTrace()
  // `encodeProtobuf` takes [field number, value] pairs. In a status message, field 1 is a step (1 digest, 3 name, 4 cached, 5
  // started), and field 3 is output (1 the step's digest, 4 text).
  const step = (name: string, cached = 0) =>
    [1, encodeProtobuf([1, name], [3, name], [4, cached], [5, encodeProtobuf()])] as const
  t.same(trace.linesOf(encodeProtobuf(step('[internal] load'), step('COPY', 1), step('RUN'))), ['#1 COPY', '#1 CACHED', '#2 RUN'])
  t.same(trace.linesOf(encodeProtobuf(step('COPY', 1), step('RUN'), [3, encodeProtobuf([1, 'RUN'], [4, 'a\nb\n'])])), [
    '#2 a',
    '#2 b',
  ])
  const print = (text: string) => trace.linesOf(encodeProtobuf([3, encodeProtobuf([1, 'RUN'], [4, text])]))
  t.same([print('cut in'), print(' two\nlast'), trace.flush()], [[], ['#2 cut in two'], ['#2 last']])
})

/**
 * A fake engine whose build cache starts with one record of the user's. The returned function adds a build's records, prunes what
 * `planCache` names, and returns the remaining ids.
 */
function engineWithCache() {
  let [generations, nowMs] = [[] as readonly CacheGeneration[], 0]
  let records: CacheRecord[] = [{ ID: 'user', Type: 'regular', Size: 2 * cacheBytesMax, CreatedAt: new Date(0).toISOString() }]
  return (name: string, added: Readonly<Record<string, string>>, Size = 1): readonly string[] => {
    nowMs += 1_000
    records.push(...Object.entries(added).map(([ID, Type]) => ({ ID, Type, Size, CreatedAt: new Date(nowMs).toISOString() })))
    const plan = planCache(generations, { image: name, startedAtMs: nowMs, stages: [] }, records)
    generations = plan.generations
    records = records.filter(({ ID }) => !plan.records.includes(ID))
    return records.map(({ ID }) => ID)
  }
}

t.test('the cache keeps two builds of an image, its cache mounts, and all records of others', async (t) => {
  const build = engineWithCache()
  t.same(build('a', { a1: 'regular', npm: 'exec.cachemount', context: 'source.local' }), ['user', 'a1', 'npm'])
  build('b', { b1: 'regular' })
  build('a', { a2: 'regular' })
  t.same(build('a', { again: 'source.local' }), ['user', 'a1', 'npm', 'b1', 'a2'], 'a cached build pushes nothing out')
  t.same(build('a', { a3: 'regular' }), ['user', 'npm', 'b1', 'a2', 'a3'])
})

t.test('builds under ever new tags are bounded in size and in number', async (t) => {
  const [large, many] = [engineWithCache(), engineWithCache()]
  large('app:1', { one: 'regular' })
  t.same(large('app:2', { two: 'regular' }, 2 * cacheBytesMax), ['user', 'two'])
  const counts = Array.from({ length: 50 }, (_, at) => many(`app:${at}`, { [at]: 'regular' }).length)
  // The newest 32 builds, and the user's record.
  t.equal(Math.max(...counts), 33)
})

t.test("only the classic builder's stages of the last build stay", async (t) => {
  const first = planCache([], { image, startedAtMs: 0, stages: ['same', 'old'] }, [])
  t.same(planCache(first.generations, { image, startedAtMs: 1, stages: ['same', 'new'] }, []).stages, ['old'])
})

// `isWorthAFlush` takes the superseded ids and the whole cache. It is true from 2 GiB or 1,000 superseded records.
t.test("containerd's store is trimmed only when much is superseded", async (t) => {
  const records = Array.from({ length: 1_000 }, (_, at) => ({ ID: `${at}`, Type: '', Size: at < 2 ? 2 ** 30 : 1, CreatedAt: '' }))
  const between = (from: number, to: number) =>
    isWorthAFlush(
      records.slice(from, to).map(({ ID }) => ID),
      records.slice(0, to),
    )
  t.same(
    [
      between(1, 900),
      between(0, 2),
      isWorthAFlush(
        records.map(({ ID }) => ID),
        [],
      ),
    ],
    [false, true, true],
  )
})
