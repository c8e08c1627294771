/** Explains the discs of messages below the Raft lab's ring. */
import type { Message } from '../../../raft/core/index.js'
import { messageNames, signOf } from '../message-names.js'

type Entry = readonly [kind: 'request' | 'response', sign: string, name: string]

const entries: readonly Entry[] = [
  ...Object.entries(messageNames).flatMap(([type, names]): Entry[] =>
    kindOf(type) === 'request' ? [['request', ...names]] : [],
  ),
  ['response', '✓', 'Accepted'],
  ['response', '✕', 'Refused'],
  ['response', '', 'Heartbeat reply'],
]

/** @param only Explains only these messages, where space is short. */
export function Legend({ only }: { only?: readonly Message[] }) {
  const isShown = ([kind, sign]: Entry): boolean =>
    only?.some((each) => kindOf(each.type) === kind && signOf(each) === sign) ?? true
  return (
    <ul class="legend" aria-label="Legend of messages">
      {entries.filter(isShown).map(([kind, sign, name]) => (
        <li key={name}>
          <span class={`sign ${kind}`}>{sign}</span> {name}
        </li>
      ))}
      {only === undefined && <li>Colour: the sender’s term</li>}
    </ul>
  )
}

function kindOf(type: string): Entry[0] {
  return type.endsWith('Resp') ? 'response' : 'request'
}
