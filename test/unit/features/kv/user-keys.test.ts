/** Tests labels and environment variables whose names are special in JavaScript objects, such as `constructor` and `__proto__`. */
import * as fc from 'fast-check'
import t from 'tap'
import { checkLabels } from '../../../../lib/model/nodes/check-node.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import { resolvePeerOptions } from '../../../../lib/peer/options.js'
import { readParams } from '../../../../lib/protocol/contract/read-params.js'

type Texts = Readonly<Record<string, string>>

/** Creates own properties with any name. In an object literal, `__proto__` would set the prototype. */
function texts(keys: readonly string[]): Texts {
  return Object.fromEntries(keys.map((key) => [key, `of ${key}`]))
}

/** Every entry point that accepts user-defined keys. */
const entryPoints: Readonly<Record<string, (texts: Texts) => unknown>> = {
  'networks.create': (labels) => readParams('networks.create', { name: 'a', labels }).labels,
  'configs.create': (labels) => readParams('configs.create', { name: 'a', data: new Uint8Array(1), labels }).labels,
  'nodes.label': (labels) => readParams('nodes.label', { ref: 'a', labels }).labels,
  'a filter': (labels) => readParams('networks.list', { filter: { labels } }).filter.labels,
  'labels of a record': (labels) => checkLabels(labels),
  'labels of a service': (labels) => resolveServiceSpec({ name: 'a', labels, task: { command: ['a'] } }).spec.labels,
  'env of a service': (env) => resolveServiceSpec({ name: 'a', task: { command: ['a'], env } }).spec.task.env,
  'services.create': (env) => readParams('services.create', { spec: { name: 'a', task: { command: ['a'], env } } }).spec.task.env,
  'labels of a peer': (labels) => resolvePeerOptions({ labels }, 'host', Math.random).labels,
}

const names = ['constructor', 'prototype', 'toString', 'hasOwnProperty', 'valueOf', 'a', 'zone']

for (const [entryPoint, take] of Object.entries(entryPoints)) {
  t.test(`${entryPoint}: keys with names of JavaScript's own are kept as any other`, async (t) => {
    await fc.assert(
      fc.property(fc.uniqueArray(fc.constantFrom(...names)), (keys) => {
        t.strictSame(Object.entries(take(texts(keys)) as Texts), Object.entries(texts(keys)))
      }),
      { numRuns: 30 },
    )
  })

  t.test(`${entryPoint}: __proto__ is refused by name, not left out`, (t) => {
    for (const keys of [['__proto__'], ['a', '__proto__', 'b']])
      t.throws(() => take(texts(keys)), { code: /^ERR_SKEIN_INVALID_/, message: /__proto__/ })
    t.end()
  })
}
