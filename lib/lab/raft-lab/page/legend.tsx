/** Explains the discs of messages below the Raft lab's ring. */
import { messageNames } from '../message-names.js'

const requests = Object.entries(messageNames).flatMap(([type, names]) => (type.endsWith('Resp') ? [] : [names]))
const replies = [
  ['✓', 'Accepted'],
  ['✕', 'Refused'],
  ['', 'Heartbeat reply'],
] as const

export function Legend() {
  const item =
    (kind: string) =>
    ([sign, name]: readonly [string, string]) => (
      <li key={name}>
        <span class={`sign ${kind}`}>{sign}</span> {name}
      </li>
    )
  return (
    <ul class="legend" aria-label="Legend of messages">
      {requests.map(item('request'))}
      {replies.map(item('response'))}
      <li>Colour: the sender’s term</li>
    </ul>
  )
}
