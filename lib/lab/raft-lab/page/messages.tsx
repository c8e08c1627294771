/** The panels of the Raft lab's page that list the messages in transit, and let the user inspect, drop, delay or duplicate one. */
import type { Message, MessageType } from '../../../raft/core/index.js'
import { formatLabSeconds } from '../link.js'
import { titleOf } from '../message-names.js'
import type { InFlightMessage } from '../network.js'
import { cellOf } from '../server.js'
import { thesisDeviations } from '../thesis-deviations.js'
import type { Player, PlayerProps } from './player.js'
import { Button } from './widgets.js'

/** A server that resumes after a long pause answers hundreds of messages at once. */
const flightsShown = 100

const lastEntry = (m: Message) => `The candidate's log ends at index ${m.index}, in term ${m.logTerm}.`
const voteText = (m: Message) => (m.reject ? 'Refused.' : 'Granted.')
const entries = (m: Message) => m.entries.map((entry) => cellOf(entry).text).join(', ') || 'no entry'

const contents: Partial<Record<MessageType, (m: Message) => string>> = {
  MsgVote: lastEntry,
  MsgVoteResp: voteText,
  MsgPreVote: lastEntry,
  MsgPreVoteResp: voteText,
  MsgApp: (m) => `Carries ${entries(m)}, after entry ${m.index} of term ${m.logTerm}. Commit index ${m.commit}.`,
  MsgAppResp: (m) =>
    m.reject ? `Entry ${m.index} does not match; try ${m.rejectHint}.` : `The log matches up to entry ${m.index}.`,
  MsgHeartbeat: (m) => `Resets the election timer. Commit index ${m.commit}. ${thesisDeviations.heartbeats}`,
  MsgHeartbeatResp: () => 'The sender still follows this leader.',
  MsgSnap: (m) => `The state up to entry ${m.snapshot?.index} of term ${m.snapshot?.term}.`,
  MsgTimeoutNow: () => 'The leader asks its successor to campaign at once.',
  MsgProp: (m) => `Carries ${entries(m)}.`,
  MsgReadIndex: () => 'Asks the leader for an index that is safe to read at.',
  MsgReadIndexResp: (m) => `The read may be answered once entry ${m.index} is applied.`,
}

export function flightsOf(player: Player): InFlightMessage[] {
  return [...player.timeline.cluster.network.flights.values()].slice(0, flightsShown)
}

export function Messages({ player }: PlayerProps) {
  return (
    <section class="panel messages">
      <h2>Messages under way</h2>
      <div class="row">
        {player.isPlaying ? (
          <span class="muted">Pause to list them.</span>
        ) : (
          flightsOf(player).map(({ id, message }) => (
            <Button
              key={id}
              onUse={() => {
                player.openMessage(id)
                document.querySelector<HTMLElement>('.opened button')?.focus()
              }}
            >
              {titleOf(message)}
            </Button>
          ))
        )}
      </div>
    </section>
  )
}

export function OpenedMessage({ player }: PlayerProps) {
  const flight = player.timeline.cluster.network.flights.get(player.messageId ?? 0)
  if (flight === undefined) return null
  const { id, message, dueMs } = flight
  return (
    <section class="panel stack opened" aria-label="Opened message">
      <strong>
        Message {id}: {titleOf(message)}
        {message.term > 0 && `, term ${message.term}`}
      </strong>
      <p>
        {contents[message.type]?.(message)} Due at {formatLabSeconds(dueMs)}.
      </p>
      <div class="row">
        <Button onUse={() => player.perform('drop', id)}>Drop</Button>
        <Button onUse={() => player.perform('delay', id)}>Delay</Button>
        <Button onUse={() => player.perform('double', id)}>Double</Button>
        <Button onUse={() => player.closeMessage()}>Close</Button>
      </div>
    </section>
  )
}
