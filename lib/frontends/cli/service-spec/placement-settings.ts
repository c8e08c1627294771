/**
 * The flags of `skein service create` and `update` for bin packing, affinity, rebalancing and generic resources. Each entry gives
 * the flag, its path in the service spec and its help text.
 */
import { InvalidArgumentError } from 'commander'
import { pairOf } from '../flags.js'
import { asText, list, map, type SpecSetting, toggle, value } from './setting.js'

export const placementSettings: readonly SpecSetting[] = [
  value('placement-strategy <strategy>', 'placement.strategy', 'placement strategy; binpack fills the fullest node first', {
    ...asText,
    choices: ['spread', 'binpack'],
    fallback: 'spread',
  }),
  list('with <service>', 'placement.with', 'run only on nodes that have a task of this service'),
  list('apart-from <service>', 'placement.apartFrom', 'never share a node with this service'),
  toggle('rebalance', 'placement.rebalance', 'rebalance tasks automatically after a node joins or recovers'),
  map(
    'generic-resource <kind=count>',
    'task.resources.reserve.generic',
    'generic resources to reserve per task, such as gpu=1 or gpu=all',
    {
      parse: parseGenericResource,
    },
  ),
]

/** @throws {InvalidArgumentError} */
function parseGenericResource(text: string): readonly [string, number | 'all'] {
  const [kind, amount] = pairOf(text)
  if (!/^(?:all|\d{1,9})$/.test(amount))
    throw new InvalidArgumentError('Expected KIND=COUNT or KIND=all, such as gpu=1. The node chooses the ids.')
  return [kind.toLowerCase(), amount === 'all' ? amount : Number(amount)]
}
