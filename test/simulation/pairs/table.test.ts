/**
 * Tests the tooling of the pairwise tests (`npm run pairs`): their coverage of the API, and how cases are generated, sharded,
 * minimised and parsed. In a case such as `stop-first: a + b; c`, operation b runs during a, and c afterwards. `stop-first` is
 * the shape, the configuration of the service under test.
 */
import t from 'tap'
import { methodNames, traitsOf } from '../../../lib/protocol/contract/control.js'
import { readArguments } from './arguments.js'
import { type Case, formatCase, parseCases } from './case.js'
import { allPairs, drawTriples } from './draw.js'
import { exemptions } from './exemptions.js'
import { faultNames, steps } from './operations/index.js'
import { shrink } from './shrink.js'

const chosen = (...flags: string[]): string[] => [...readArguments(flags, '.').cases].map(formatCase)

t.test('every write method is either covered by an operation or exempt, but not both', async (t) => {
  const played = new Set(Object.values(steps).flatMap(({ methods }) => methods))
  t.strictSame(
    [...played, ...Object.values(exemptions).flat()].sort(),
    methodNames.filter((method) => traitsOf(method).effect === 'write').sort(),
  )
})

t.test('the shards together hold each pair once', async (t) => {
  t.equal([...chosen('--shard', '1/2'), ...chosen('--shard', '2/2')].sort().join(), allPairs().map(formatCase).sort().join())
})

t.test('a pair runs both overlapping and in sequence, in the shapes to which it applies', async (t) => {
  t.strictSame(chosen('--first', 'sleep', '--second', 'move').sort(), ['named-volume: sleep + move', 'named-volume: sleep; move'])
})

t.test('a random case of three operations has a fault between two of them, and survives formatting and parsing', async (t) => {
  const triples = drawTriples(1)
  for (const triple of Array.from({ length: 10 }, () => triples.next().value)) {
    t.match(
      triple.groups
        .flat()
        .map((name) => (faultNames.includes(name) ? 'F' : 'o'))
        .join(''),
      /^o(Fo|oF)o$/,
    )
    t.strictSame(parseCases(`${formatCase(triple)} # a note\n`), [triple])
  }
})

t.test('a failure shrinks to the steps and overlaps that it needs', async (t) => {
  const [triple] = parseCases('stop-first: guard + power-cut + rollback; sleep @7')
  const shortest = await shrink(triple as Case, async (simpler) => /guard.*rollback/.test(formatCase(simpler)))
  t.equal(formatCase(shortest), 'stop-first: guard; rollback @7')
})

t.test('an unknown operation is rejected with its line', async (t) => {
  const dir = t.testdir({ 'my.cases': '\ufeff# a note\r\nstop-first: deploy\r\n\r\nstop-first: deploy + dance\r\n' })
  t.throws(
    () => readArguments(['--replay', 'my.cases'], dir),
    /^line 4, "stop-first: deploy \+ dance": expected one of .*got "dance"/,
  )
})

t.test('a replay file may be UTF-16, but an empty file and a second --replay are refused', async (t) => {
  const dir = t.testdir({ wide: Buffer.from('\ufeffstop-first: deploy\r\n', 'utf16le'), empty: '# a note\n' })
  t.strictSame(chosen('--replay', `${dir}/wide`), ['stop-first: deploy'])
  t.throws(() => chosen('--replay', `${dir}/empty`), /has no cases/)
  t.throws(() => chosen('--replay', `${dir}/empty`, '--replay', `${dir}/wide`), /--replay is given twice/)
})

t.test("the shards of a seed's sample hold its first triples", async (t) => {
  const triples = drawTriples(7)
  const [first, second, third] = Array.from({ length: 3 }, () => formatCase(triples.next().value))
  t.strictSame(
    ['1/2', '2/2'].map((shard) => chosen('--seed', '7', '--sample', '3', '--shard', shard)),
    [[first, third], [second]],
  )
})

t.test('wrong flags are refused with what was expected', async (t) => {
  t.throws(() => chosen('--case', 'stop-first: move'), /expected one of deploy, .*got "move"/)
  t.throws(() => chosen('--shard', '3/2'), /expected a part/)
  t.throws(() => chosen('--minutes', '1'), /needs --seed/)
  t.throws(() => chosen('--seed', '1', '--shape', 'stop-first'), /leave out --shape/)
  t.throws(() => chosen('--operation', 'move', '--shape', 'stop-first'), /no case matches/)
})
