/**
 * The cards that describe the current lesson or challenge on the Raft lab's page. `player` is the page's state. Its `telling` is
 * the lesson's scripted run that is playing, or undefined if the user has changed the run.
 */
import { actionLabels } from '../action-labels.js'
import { goalText } from '../check-link.js'
import { scriptVerbs } from '../link.js'
import { narratedMoment } from '../moments.js'
import { ContrastButton } from './controls.js'
import type { PlayerProps } from './player.js'
import { Button } from './widgets.js'

export function LessonCard({ player }: PlayerProps) {
  const { lesson, telling, quiz } = player
  if (lesson === undefined) return null
  return (
    <section class="panel lesson" key={lesson.id}>
      <p>
        <strong>{lesson.title}.</strong> {(telling ?? lesson).story}
        {telling === undefined && <span class="muted"> (This run differs from the lesson's.)</span>}
      </p>
      <div class="row top">
        {quiz.length > 0 && (
          <details class="grow">
            <summary>{lesson.question}</summary>
            <p>{lesson.answer}</p>
          </details>
        )}
        {quiz.length > 0 && telling === lesson && <Button onUse={() => player.showAskedMoment()}>Show that moment</Button>}
        <ContrastButton player={player} />
      </div>
    </section>
  )
}

/** The latest caption of the lesson's run. The headline above the ring reports a broken property. */
export function CaptionCard({ player }: PlayerProps) {
  const { lesson, telling } = player
  if (!(telling ?? lesson)?.moments.length) return null
  const hint = telling
    ? 'Press Play, and captions appear here. Present waits at each one.'
    : "This run differs from the lesson's, so it has no captions."
  return (
    <section class="panel narration" aria-label="Caption" aria-live="polite">
      {(telling && narratedMoment(telling, player.timeline.cluster.nowMs)?.caption) ?? <span class="muted">{hint}</span>}
    </section>
  )
}

export function ChallengeCard({ player }: PlayerProps) {
  const { challenge, attempt } = player
  if (challenge === undefined || attempt === undefined) return null
  const forbidden = scriptVerbs.filter((verb) => !challenge.verbs.includes(verb))
  const limits =
    forbidden.length > challenge.verbs.length
      ? `Allowed: ${challenge.verbs.map((verb) => actionLabels[verb]).join(', ')}.`
      : `Not allowed: ${forbidden.map((verb) => actionLabels[verb]).join(', ')}.`
  return (
    <section class="panel lesson challenge" key={challenge.id}>
      <div>
        <p>
          <strong>{challenge.title}.</strong> {challenge.task}
        </p>
        <small>
          Goal: {goalText(challenge.goal)}, within {challenge.withinMs / 1000} s. {forbidden.length > 0 && limits}
        </small>
        {challenge.hint !== '' && (
          <details>
            <summary>Hint</summary>
            <p>{challenge.hint}</p>
          </details>
        )}
      </div>
      <div class="row top">
        <p class={`grow verdict ${attempt.state}`} aria-live="polite">
          {attempt.text}
        </p>
        <Button onUse={() => player.choose(`#challenge=${challenge.id}`)}>Start again</Button>
      </div>
    </section>
  )
}
