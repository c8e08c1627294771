/**
 * The read-only panels of the Raft lab's page: an indicator lamp for each safety property, the explanations of events, the
 * client's requests, and where skein deviates from Ongaro's Raft thesis.
 */
import { useLayoutEffect, useRef } from 'preact/hooks'
import { formatLabSeconds } from '../link.js'
import { type SafetyProperty, safetyProperties } from '../safety.js'
import { skeinsWay, type ThesisDeviation, thesisDeviations } from '../thesis-deviations.js'
import type { PlayerProps } from './player.js'

/** Older annotations come back into view when the user goes back in time. */
const notesShown = 80
const requestsShown = { presenting: 3, working: 8 }

export function Lamps({ player }: PlayerProps) {
  const { broken } = player.timeline.cluster.safety
  return (
    <ul class="panel lamps" aria-label="Safety properties" aria-live="polite">
      {Object.entries(safetyProperties).map(([name, meaning]) => {
        const how = broken.get(name as SafetyProperty)
        return (
          <li key={name} class={how ? 'bad' : ''} title={how ?? meaning}>
            <span class="lamp" role="img" aria-label={how ? 'broken' : 'holds'}>
              {how ? '✕' : '✓'}
            </span>
            <span>
              <strong>{name}</strong>
              <small>{meaning}</small>
            </span>
          </li>
        )
      })}
    </ul>
  )
}

export function Notes({ player }: PlayerProps) {
  const { annotations } = player.timeline.cluster
  const newestFirst = annotations.slice(-notesShown).reverse()
  return (
    <section class="panel notes">
      <h2>What happened, and why</h2>
      {annotations.length === 0 && (
        <p class="muted">All servers start as followers. The arc around each one is its election timer.</p>
      )}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the notes */}
      <ol class="scroll" tabIndex={0} aria-live={player.isPlaying ? 'off' : 'polite'}>
        {newestFirst.map(({ atMs, text, section, breach, departure }, age) => (
          <li key={annotations.length - age} class={atMs === newestFirst[0]!.atMs ? 'latest' : ''}>
            <small>{formatLabSeconds(atMs)}</small>
            <span class={breach ? 'breach' : section ? '' : 'action'}>{text}</span>
            {section && <cite>{section}</cite>}
            {departure && <small class="departure">skein differs here. {thesisDeviations[departure]}</small>}
          </li>
        ))}
      </ol>
    </section>
  )
}

export function Requests({ player }: PlayerProps) {
  const { cluster, link } = player.timeline
  const { requests } = cluster.client
  const capacity = requestsShown[link.isPresenting ? 'presenting' : 'working']
  const waitingBefore = (count: number) => requests.slice(0, -count).filter(({ state }) => state === 'waiting').length
  // The count of earlier waiting requests takes one of the places.
  const displayed = requests.slice(waitingBefore(capacity) > 0 ? 1 - capacity : -capacity)
  const earlier = waitingBefore(displayed.length)
  const panel = useRef<HTMLElement>(null)
  const drawn = useRef({ cluster, count: requests.length, atMs: link.atMs })
  useLayoutEffect(() => {
    // A request that appears while the run stands at the same moment is the user's own, who wants to see its answer.
    const { current: was } = drawn
    if (was.cluster === cluster && was.atMs === link.atMs && was.count < requests.length)
      panel.current?.scrollIntoView({ block: 'nearest' })
    drawn.current = { cluster, count: requests.length, atMs: link.atMs }
  })
  return (
    <section class="panel client" aria-label="Client" ref={panel}>
      <h2>Client</h2>
      {displayed.length === 0 && <p class="muted">No request yet.</p>}
      <ul>
        {earlier > 0 && <li class="waiting">{earlier} more waiting</li>}
        {displayed.map(({ id, server, write, state, answer }) => (
          <li key={id} class={state}>
            {write ?? 'read'} → S{server}: <strong>{answer}</strong>
          </li>
        ))}
      </ul>
    </section>
  )
}

export function Departures() {
  return (
    <details class="panel departures">
      <summary>Where skein departs from the thesis</summary>
      <ul>
        {Object.entries(thesisDeviations).map(([name, text]) => (
          <li key={name}>
            {skeinsWay[name as ThesisDeviation]} <span class="muted">{text}</span>
          </li>
        ))}
      </ul>
    </details>
  )
}
