/**
 * The Raft lab's presenting mode, for lectures. It shows the simulated cluster as slides, with a caption for each key moment,
 * followed by the lesson's question and answer.
 */
import { formatLabSeconds } from '../link.js'
import { departureSince } from '../moments.js'
import { raftRules } from '../rules.js'
import { brokenText } from '../safety.js'
import { ContrastButton, LessonChoice } from './controls.js'
import { Legend } from './legend.js'
import { Logs } from './logs.js'
import { flightsOf } from './messages.js'
import { Lamps, Requests } from './panels.js'
import type { Player, PlayerProps } from './player.js'
import { Button } from './widgets.js'

interface Slide {
  readonly lead?: string
  readonly text: string
  readonly cause?: string | undefined
  readonly isBad?: boolean
}

/** One screen for a projector. */
export function Presenting({ player }: PlayerProps) {
  const { link, cluster } = player.timeline
  const { attempt } = player
  const { lead = '', text, cause = '', isBad } = slideOf(player)
  // A remark if skein's Raft has deviated from Ongaro's thesis since the previous slide. `epilogue` is 0 during the run, 1 for
  // the question and 2 for the answer.
  const departure = player.epilogue === 0 ? departureSince(cluster.annotations, player.previousMomentMs) : undefined
  const off = link.off.map((rule) => raftRules[rule].title)
  // `telling` is the lesson's scripted run. It may lack something that is not among the link's disabled rules, such as pre-vote.
  if (off.length === 0 && player.telling?.hasRule === false) off.push(player.lesson!.rule!)
  return (
    <div class="presenting">
      <header>
        <LessonChoice player={player} />
        <ContrastButton player={player} />
        {attempt && (
          <span class={`verdict ${attempt.state}`} title={attempt.text} aria-live="polite">
            {attempt.summary}
          </span>
        )}
        <Button onUse={() => player.back()}>Back</Button>
        <Button kind="primary" isOff={player.isFinished} onUse={() => player.next()}>
          Next
        </Button>
        <Button onUse={() => player.present()}>Exit</Button>
      </header>
      <section class={`panel caption ${isBad ? 'broken' : ''} ${player.isPlaying ? 'past' : ''}`} aria-label="Caption">
        <output class={typeSizeOf(`${lead} ${text}`, cause, departure ?? '', player.notice)}>
          {lead && <strong>{lead} </strong>}
          {text}
          {cause && <span class="cause"> Cause: {cause}</span>}
        </output>
        {departure && <small class="departure">skein differs here. {departure}</small>}
        {player.notice !== '' && <small role="alert">{player.notice}</small>}
      </section>
      <main>
        <section class="panel stage" aria-label="Cluster">
          <div id="ring" />
          <Legend only={flightsOf(player).map(({ message }) => message)} />
          <span role="timer">{formatLabSeconds(link.atMs)}</span>
          {off.length > 0 && <strong class="off">Off: {off.length > 1 ? `${off.length} rules` : off[0]}</strong>}
        </section>
        <Logs player={player} />
        <Requests player={player} />
      </main>
      <Lamps player={player} />
    </div>
  )
}

function slideOf({ epilogue, lesson, telling, challenge, moment }: Player): Slide {
  if (epilogue === 1) return { lead: 'Question.', text: lesson!.question }
  if (epilogue === 2) return { lead: 'Answer.', text: lesson!.answer }
  const violation = moment?.violation
  if (violation) return { lead: `${brokenText(violation.property)}.`, text: violation.how, cause: violation.cause, isBad: true }
  return { text: moment?.caption ?? telling?.story ?? challenge?.task ?? 'All servers start as followers. Press Next.' }
}

/** The largest type in which the paragraphs fit the caption. The figures allow for a wide font, and for words that wrap early. */
function typeSizeOf(...paragraphs: string[]): string {
  const lines = (characters: number) => paragraphs.reduce((sum, { length }) => sum + Math.ceil(length / characters), 0)
  return lines(72) <= 3 ? 'large' : lines(92) <= 4 ? 'medium' : 'small'
}
