/**
 * Tests the list through which features, such as queues or volumes, plug into a manager, mostly at compile time. "Offers" are
 * what a feature provides to the core and to later features. An "ending" decides when a kind of problem (built-in alert) is
 * resolved.
 */
import t from 'tap'
import { managerFeature } from '../../../../lib/control/manager/feature.js'
import { type CompleteFeatures, type FeatureDeps, featureList } from '../../../../lib/control/manager/feature-list.js'
import { features } from '../../features/problems/problem-context.js'

const empty = featureList({} as FeatureDeps, {})

t.test('a list that lacks a handler, a hook or an ending does not compile', async (t) => {
  // `features` is the real, complete list. Each case below removes one part of it.
  const { 'kv.put': handler, ...handlers } = features.handlers
  const { dataHint: hook, ...offers } = features.offers
  const { queue: ending, ...endings } = features.endings
  const accept = (list: CompleteFeatures) => list
  accept({ ...features, handlers: { ...handlers, 'kv.put': handler } })
  // @ts-expect-error kv.put has no handler
  accept({ ...features, handlers })
  // @ts-expect-error no feature offers dataHint
  accept({ ...features, offers })
  // @ts-expect-error the topic queue has no ending
  accept({ ...features, endings })
  // @ts-expect-error a feature without handlers adds none
  accept({ ...features, handlers: empty.add(() => managerFeature({})).handlers })
  for (const each of [handler, hook, ending]) t.type(each, 'function')
})

t.test('no method has handlers in two features', async (t) => {
  t.same(
    features.all.flatMap(({ handlers = {} }) => Object.keys(handlers)),
    Object.keys(features.handlers),
  )
})

t.test('a feature gets what earlier features offer', async (t) => {
  const first = () => managerFeature({ offers: { one: 1 } })
  const second = ({ one }: { one: number }) => managerFeature({ offers: { two: one + 1 } })
  t.same(empty.add(first).add(second).offers, { one: 1, two: 2 })
  // @ts-expect-error the order is wrong
  empty.add(second).add(first)
})
