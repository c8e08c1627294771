/** The flags for packing, affinity and generic resources. */
import { InvalidArgumentError } from 'commander'
import { pairOf } from '../flags.js'
import { asText, list, map, type Setting, toggle, value } from './setting.js'

export const placementSettings: readonly Setting[] = [
  value('placement-strategy <strategy>', 'placement.strategy', 'binpack fills the fullest node first', {
    ...asText,
    choices: ['spread', 'binpack'],
    fallback: 'spread',
  }),
  list('with <service>', 'placement.with', 'run only on nodes that have a task of this service'),
  list('apart-from <service>', 'placement.apartFrom', 'never share a node with this service'),
  toggle('rebalance', 'placement.rebalance', 'even the service out after a node has joined or returned'),
  map('generic-resource <kind=count>', 'task.resources.reserve.generic', 'whole resources for each task, as gpu=1 or gpu=all', {
    parse: needOf,
  }),
]

/** @throws {InvalidArgumentError} */
function needOf(text: string): readonly [string, number | 'all'] {
  const [kind, amount] = pairOf(text)
  if (!/^(?:all|\d{1,9})$/.test(amount))
    throw new InvalidArgumentError('Expected KIND=COUNT or KIND=all, as gpu=1. The node chooses the ids.')
  return [kind.toLowerCase(), amount === 'all' ? amount : Number(amount)]
}
