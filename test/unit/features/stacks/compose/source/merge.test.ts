/**
 * Tests how a later Compose file is merged over an earlier one under Swarm's rules, including the `!reset` and `!override` tags.
 * A `SourceMap` is a parsed YAML map with line numbers.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { emptyDiagnostics } from '../../../../../../lib/features/stacks/compose/diagnostics.js'
import { mergeStacks as mergeIn, withoutResets } from '../../../../../../lib/features/stacks/compose/source/merge.js'
import { parseSource } from '../../../../../../lib/features/stacks/compose/source/source.js'
import type { SourceMap, SourceNode } from '../../../../../../lib/features/stacks/compose/source/source-tree.js'

function sourceOf(text: string): SourceMap {
  const diagnostics = emptyDiagnostics()
  const source = parseSource(text, diagnostics)
  if (source?.kind !== 'map' || diagnostics.problems.length > 0) throw new Error(`no map: ${text}`)
  return source
}

/** Converts a source to plain values without line numbers. */
function plain(source: SourceNode): unknown {
  if (source.kind === 'scalar') return source.value
  if (source.kind === 'list') return source.items.map(plain)
  return Object.fromEntries(source.entries.map(({ key, value }) => [key, plain(value)]))
}

const mergeStacks = (base: SourceMap, over: SourceMap) => mergeIn(base, over, 'swarm')
const mergedService = (...services: readonly string[]): unknown => {
  const merged = services.map((each) => sourceOf(`services: {a: ${each}}`)).reduce(mergeStacks)
  return (plain(withoutResets(merged)) as { services: { a: unknown } }).services.a
}

t.test('a later file adds to a service and wins', (t) => {
  const cases: readonly (readonly [name: string, files: readonly string[], merged: unknown])[] = [
    ['another key', ['{working_dir: /a}', '{stop_signal: INT}'], { working_dir: '/a', stop_signal: 'INT' }],
    ['the same key', ['{working_dir: /a}', '{working_dir: /b}'], { working_dir: '/b' }],
    ['an empty value changes nothing', ['{working_dir: /a}', '{working_dir: }', '{}'], { working_dir: '/a' }],
    ['a command is replaced as a whole', ['{command: [a, b]}', '{command: c d}', '{command: [e]}'], { command: ['e'] }],
    [
      'variables, however they are written',
      ['{environment: [A=1, B=1]}', '{environment: {B: 2, C: 2}}', '{environment: [C=3, D=]}'],
      { environment: { A: '1', B: 2, C: '3', D: '' } },
    ],
    ['both as lists', ['{environment: [A=1, B=1]}', '{environment: [B=2]}'], { environment: { A: '1', B: '2' } }],
    ['networks', ['{networks: [a]}', '{networks: {b: {aliases: [x]}}}'], { networks: { a: null, b: { aliases: ['x'] } } }],
    [
      'constraints add up, the same one once',
      ['{deploy: {placement: {constraints: [a, b]}}}', '{deploy: {placement: {constraints: [b, c]}}}'],
      { deploy: { placement: { constraints: ['a', 'b', 'c'] } } },
    ],
    [
      'deploy key by key',
      ['{deploy: {replicas: 3, labels: [a=1]}}', '{deploy: {replicas: 0, labels: {b: 2}}}'],
      { deploy: { replicas: 0, labels: { a: '1', b: 2 } } },
    ],
    [
      'the later target of a secret wins',
      ['{secrets: [a, {source: b, target: x}]}', '{secrets: [{source: b, target: y}, c]}'],
      { secrets: ['a', { source: 'b', target: 'y' }, 'c'] },
    ],
    [
      'another config at the same target',
      ['{configs: [a, b]}', '{configs: [{source: c, target: /a}]}'],
      { configs: ['b', { source: 'c', target: '/a' }] },
    ],
    [
      'another target of a published port',
      ['{ports: ["80:80", "80:80/udp", "0:1", {published: 90, target: 1}]}', '{ports: ["80:81", "0:2", "90:2/tcp"]}'],
      { ports: ['80:80/udp', '0:1', '80:81', '0:2', '90:2/tcp'] },
    ],
    ['a list written as its only item', ['{tmpfs: a}', '{tmpfs: [b]}', '{tmpfs: c}'], { tmpfs: ['a', 'b', 'c'] }],
    ['a label with the name of a list', ['{labels: {dns: a}}', '{labels: {dns: b}}'], { labels: { dns: 'b' } }],
    [
      'another log driver drops the earlier options',
      ['{logging: {driver: a, options: {x: 1}}}', '{logging: {driver: b}}', '{logging: {options: {y: 2}}}'],
      { logging: { driver: 'b', options: { y: 2 } } },
    ],
    ['!reset', ['{ports: [a], tty: true}', '{ports: !reset []}', '{ports: [b]}'], { ports: ['b'], tty: true }],
    ['!override', ['{ports: [a]}', '{ports: !override [b]}', '{ports: [c]}'], { ports: ['b', 'c'] }],
  ]
  for (const [name, files, merged] of cases) t.strictSame(mergedService(...files), merged, name)
  t.end()
})

t.test('a top-level network definition is replaced as a whole, while services and other keys are kept', (t) => {
  const base = sourceOf(`
services: {a: {command: x}, b: {command: x}}
networks: {n: {driver: overlay, labels: {a: b}}, m: {external: true}}
x-own: 1`)
  const over = sourceOf('{services: {c: {command: y}}, networks: {n: {external: {name: host}}}, volumes: }')
  t.strictSame(plain(mergeStacks(base, over)), {
    services: { a: { command: 'x' }, b: { command: 'x' }, c: { command: 'y' } },
    networks: { n: { external: { name: 'host' } }, m: { external: true } },
    'x-own': 1,
    volumes: null,
  })
  t.strictSame(plain(mergeStacks(base, sourceOf('services:'))), plain(base), 'a key with nothing after it takes nothing away')
  t.end()
})

t.test('merging three files is associative', async (t) => {
  const word = fc.constantFrom('a', 'b', 'c')
  const tag = fc.constantFrom('', '', '', '!override ')
  const list = fc.tuple(tag, fc.uniqueArray(word)).map(([input, items]) => `${input}[${items.join(', ')}]`)
  const pairs = fc.oneof(
    fc.dictionary(word, fc.constantFrom('1', '2', '')).map((each) => JSON.stringify(each)),
    fc.uniqueArray(word).map((each) => JSON.stringify(each.map((name) => `${name}=3`))),
  )
  const key = fc.oneof(
    list.map((each) => `cap_add: ${each}`),
    list.map((each) => `command: ${each}`),
    list.map((each) => `secrets: ${each}`),
    pairs.map((each) => `environment: ${each}`),
    pairs.map((each) => `deploy: {labels: ${each}}`),
    fc.constantFrom('working_dir: /a', 'working_dir: /b', 'working_dir: ', 'cap_add: !reset []', 'command: !reset null'),
  )
  const service = fc
    .uniqueArray(key, { selector: (each) => each.split(':')[0], maxLength: 5 })
    .map((keys) => `{${keys.join(', ')}}`)
  const file = fc.dictionary(word, service).map((services) => {
    const entries = Object.entries(services).map(([name, each]) => `${name}: ${each}`)
    return sourceOf(`{services: {${entries.join(', ')}}}`)
  })
  await t.resolves(
    fc.assert(
      fc.property(file, file, file, (a, b, c) => {
        const [left, right] = [mergeStacks(mergeStacks(a, b), c), mergeStacks(a, mergeStacks(b, c))].map((each) =>
          JSON.stringify(plain(withoutResets(each))),
        )
        return left === right
      }),
      { numRuns: 500 },
    ),
  )
})
