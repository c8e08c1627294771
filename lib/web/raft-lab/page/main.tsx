import '../../theme.css'
import './lab.css'
import { render } from 'preact'
import { ClusterControls, Header, ServerControls, TimeControls } from './controls.js'
import { Logs } from './logs.js'
import { Messages, OpenedMessage } from './messages.js'
import { Lamps, LessonCard, Notes } from './panels.js'
import { Player, type Props } from './player.js'
import { Ring } from './ring.js'

function Lab({ player }: Props) {
  return (
    <>
      <Header player={player} />
      <TimeControls player={player} />
      <main>
        <LessonCard player={player} />
        <section class="panel stage" aria-label="Cluster">
          <ClusterControls player={player} />
          <div id="ring" />
          <OpenedMessage player={player} />
          <p class="muted hint">Click a server or a message. Drag across lines to cut them, or between servers for one way.</p>
        </section>
        <div class="column">
          <ServerControls player={player} />
          <Logs player={player} />
          <Notes player={player} />
        </div>
        <Lamps player={player} />
        <Messages player={player} />
      </main>
      <footer class="muted">
        Keys: <kbd>Space</kbd> play or pause, <kbd>←</kbd> <kbd>→</kbd> step, <kbd>1</kbd>–<kbd>9</kbd> select, <kbd>P</kbd>{' '}
        propose, <kbd>K</kbd> crash the leader, <kbd>H</kbd> heal, <kbd>F</kbd> fork. Sections (§) refer to Diego Ongaro's thesis,{' '}
        <cite>Consensus: Bridging Theory and Practice</cite>.
      </footer>
    </>
  )
}

// The ring is a root of its own, because it alone changes in every frame.
const player: Player = new Player((part) => {
  if (part === 'all') render(<Lab player={player} />, document.getElementById('lab')!)
  render(<Ring player={player} />, document.getElementById('ring')!)
})

const shortcuts: Record<string, () => void> = {
  ' ': () => player.toggle(),
  arrowleft: () => player.step('back'),
  arrowright: () => player.step('forward'),
  p: () => player.propose(),
  k: () => player.crashLeader(),
  h: () => player.act('heal'),
  f: () => player.fork(),
}

addEventListener('keydown', (event) => {
  const controlsUsingKey = event.key === ' ' ? 'select, input, button, summary' : 'select, [type=range], .scroll'
  if (event.ctrlKey || event.metaKey || event.altKey || (event.target as Element).matches(controlsUsingKey)) return
  const shortcut = /^[1-9]$/.test(event.key) ? () => player.selectServer(Number(event.key)) : shortcuts[event.key.toLowerCase()]
  if (shortcut === undefined) return
  event.preventDefault()
  shortcut()
})
addEventListener('hashchange', () => player.load())
player.load()
