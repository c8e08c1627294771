import { type Property, properties } from '../safety.js'
import type { Props } from './player.js'
import { seconds } from './widgets.js'

/** Older notes come back into view when the user goes back in time. */
const notesShown = 80

export function LessonCard({ player: { lesson } }: Props) {
  if (lesson === undefined) return null
  return (
    <section class="panel lesson" key={lesson.title}>
      <p>
        <strong>{lesson.title}.</strong> {lesson.story}
      </p>
      <details>
        <summary>{lesson.question}</summary>
        <p>{lesson.answer}</p>
      </details>
    </section>
  )
}

export function Lamps({ player }: Props) {
  const { broken } = player.timeline.cluster.safety
  return (
    <ul class="panel lamps" aria-label="Safety properties" aria-live="polite">
      {Object.entries(properties).map(([name, meaning]) => {
        const how = broken.get(name as Property)
        return (
          <li key={name} class={how ? 'bad' : ''}>
            <span class="lamp" role="img" aria-label={how ? 'broken' : 'holds'}>
              {how ? '✕' : '✓'}
            </span>
            <span>
              <strong>{name}</strong>
              <small>{how ?? meaning}</small>
            </span>
          </li>
        )
      })}
    </ul>
  )
}

export function Notes({ player }: Props) {
  const { notes } = player.timeline.cluster
  const newestFirst = notes.slice(-notesShown).reverse()
  return (
    <section class="panel notes">
      <h2>What happened, and why</h2>
      {notes.length === 0 && <p class="muted">All servers start as followers. The arc around each one is its election timer.</p>}
      <ol class="scroll" aria-live={player.isPlaying ? 'off' : 'polite'}>
        {newestFirst.map(({ atMs, text, section }, age) => (
          <li key={notes.length - age} class={atMs === newestFirst[0]!.atMs ? 'latest' : ''}>
            <small>{seconds(atMs)}</small>
            <span class={section ? '' : 'action'}>{text}</span>
            {section && <cite>§{section}</cite>}
          </li>
        ))}
      </ol>
    </section>
  )
}
