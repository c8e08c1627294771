/**
 * The browser entry point of the Raft lab, an interactive teaching page. It lays out the page, binds the keyboard shortcuts, and
 * loads the run that the URL fragment describes.
 */
import '../../../features/web/theme.css'
import './lab.css'
import './ring.css'
import './presenting.css'
import { render } from 'preact'
import { builtInCourse, type Course } from '../course.js'
import { CaptionCard, ChallengeCard, LessonCard } from './cards.js'
import { ClusterControls, Header, RuleSwitches, ServerControls, TimeControls } from './controls.js'
import { bindShortcuts, keepingFocus } from './keyboard.js'
import { Legend } from './legend.js'
import { Logs } from './logs.js'
import { Messages, OpenedMessage } from './messages.js'
import { Departures, Lamps, Notes, Requests } from './panels.js'
import { Player, type PlayerProps } from './player.js'
import { Presenting } from './presenting.js'
import { Ring } from './ring.js'

function Lab({ player }: PlayerProps) {
  return (
    <>
      <Header player={player} />
      <RuleSwitches player={player} />
      <div class="pinned">
        <TimeControls player={player} />
        <Lamps player={player} />
      </div>
      <main>
        <LessonCard player={player} />
        <ChallengeCard player={player} />
        <section class="panel stage" aria-label="Cluster">
          <ClusterControls player={player} />
          <div id="ring" />
          <Legend />
          <p class="muted hint">Click a server or a message. Drag across lines to cut them, or between servers for one way.</p>
        </section>
        <div class="column">
          <CaptionCard player={player} />
          {/* A lesson is read more than it is played, so its explanations come first. */}
          {player.lesson === undefined && <ServerControls player={player} />}
          <Requests player={player} />
          <Logs player={player} />
          <Notes player={player} />
          {player.lesson !== undefined && <ServerControls player={player} />}
        </div>
        <Messages player={player} />
        <OpenedMessage player={player} />
        <Departures />
      </main>
      <footer class="muted">
        Keys: <kbd>Space</kbd> play or pause, <kbd>←</kbd> <kbd>→</kbd> step, <kbd>1</kbd>–<kbd>9</kbd> select, <kbd>P</kbd>{' '}
        write, <kbd>K</kbd> crash the leader, <kbd>H</kbd> heal lines, <kbd>F</kbd> fork, <kbd>R</kbd> the lesson's rule,{' '}
        <kbd>M</kbd> presenting mode, <kbd>Enter</kbd> use the focused control. Sections (§) refer to the extended Raft paper,{' '}
        <cite>In Search of an Understandable Consensus Algorithm</cite>, unless they name Diego Ongaro's thesis,{' '}
        <cite>Consensus: Bridging Theory and Practice</cite>.
      </footer>
    </>
  )
}

const courseBlock = document.getElementById('course')
const course = courseBlock === null ? builtInCourse : (JSON.parse(courseBlock.textContent) as Course)

// The ring of servers is rendered as a separate root, because it is the only part that changes in every frame.
const player: Player = new Player(course, (part) => {
  const Page = player.timeline.link.isPresenting ? Presenting : Lab
  if (part === 'all') keepingFocus(() => render(<Page player={player} />, document.getElementById('lab')!))
  render(<Ring player={player} />, document.getElementById('ring')!)
})

bindShortcuts(player)
addEventListener('popstate', () => player.load())
player.load()
