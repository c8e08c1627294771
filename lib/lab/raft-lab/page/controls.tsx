/**
 * The buttons and switches of the Raft lab's page, for choosing a lesson, disabling Raft's rules, moving through time and
 * injecting failures. They act on `player`, the page's state. Its `otherTelling` is the lesson's run with its rule switched the
 * other way.
 */
import { actionLabels } from '../action-labels.js'
import { formatLabSeconds, type ScriptVerb, stepMs } from '../link.js'
import { reasonOf } from '../moments.js'
import { mainRules, raftRules, ruleNames, toggleRule } from '../rules.js'
import { brokenText } from '../safety.js'
import type { PlayerProps } from './player.js'
import { Button, Choice, Switch } from './widgets.js'

const sizeOptions = [3, 4, 5, 6, 7, 8, 9].map((count) => [count, `${count} servers`] as const)
const speedOptions = [0.02, 0.05, 0.1, 0.25, 0.5, 1, 4].map((speed) => [speed, `${speed}× speed`] as const)

export function Header({ player }: PlayerProps) {
  const { servers, seed } = player.timeline.link
  return (
    <header class="row">
      <h1 class="grow">
        <span class="muted">skein</span> Raft lab
      </h1>
      <LessonChoice player={player} />
      <Choice
        label="Challenge"
        value={player.challenge?.id ?? ''}
        options={[['', 'Choose a challenge'], ...player.course.challenges.map(({ id, title }) => [id, title] as const)]}
        onChoose={(id) => player.choose(id === '' ? '#seed=1' : `#challenge=${id}`)}
      />
      <Choice label="Servers" value={servers} options={sizeOptions} onChoose={(servers) => player.renew({ servers })} />
      <Button onUse={() => player.renew({ seed: (seed + 1) >>> 0 })}>New run</Button>
      <Button onUse={() => player.copyLink()}>Copy link</Button>
      <Button onUse={() => player.present()}>Present</Button>
    </header>
  )
}

export function LessonChoice({ player }: PlayerProps) {
  const lessons = player.course.lessons.map(({ id, title }) => [id, /^\d+$/.test(id) ? `${id}. ${title}` : title] as const)
  return (
    <Choice
      label="Lesson"
      value={player.lesson?.id ?? ''}
      options={[['', 'Choose a lesson'], ...lessons]}
      onChoose={(id) => player.choose(id === '' ? '#seed=1' : `#lesson=${id}`)}
    />
  )
}

export function ContrastButton({ player }: PlayerProps) {
  const { otherTelling, lesson } = player
  if (otherTelling === undefined) return null
  return (
    <span title={lesson?.rule}>
      <Button onUse={() => player.contrast()}>{otherTelling.hasRule ? 'Try with the rule' : 'Try without the rule'}</Button>
    </span>
  )
}

export function RuleSwitches({ player }: PlayerProps) {
  const { off, preVote, checkQuorum } = player.timeline.link
  const isFixed = player.challenge !== undefined
  const displayed = ruleNames.filter(
    (rule) => mainRules.includes(rule) || off.includes(rule) || raftRules[rule].title === player.lesson?.rule,
  )
  return (
    <section class="row rules" aria-label="Rules">
      {displayed.map((rule) => (
        <Switch
          key={rule}
          isOn={!off.includes(rule)}
          isFixed={isFixed}
          title={`When off: ${raftRules[rule].without}`}
          onUse={() => player.configure({ off: toggleRule(off, rule, off.includes(rule) ? 'on' : 'off') })}
        >
          <span class={off.includes(rule) ? 'off' : ''}>{raftRules[rule].title}</span>
        </Switch>
      ))}
      <span class="grow" />
      <Switch isOn={preVote} isFixed={isFixed} onUse={() => player.configure({ preVote: !preVote })}>
        Pre-vote
      </Switch>
      <Switch isOn={checkQuorum} isFixed={isFixed} onUse={() => player.configure({ checkQuorum: !checkQuorum })}>
        Check quorum
      </Switch>
    </section>
  )
}

export function TimeControls({ player }: PlayerProps) {
  const { atMs, script } = player.timeline.link
  return (
    <section class="panel row time" aria-label="Time controls">
      <Button kind="primary" onUse={() => player.toggle()}>
        {player.isPlaying ? 'Pause' : 'Play'}
      </Button>
      <Button onUse={() => player.stepBack()}>Step back</Button>
      <Button onUse={() => player.stepForward()}>Step</Button>
      <Button onUse={() => player.fork()}>Fork</Button>
      <input
        class="grow"
        type="range"
        aria-label="Time"
        aria-valuetext={formatLabSeconds(atMs)}
        list="actions"
        max={player.horizonMs}
        step={stepMs}
        value={atMs}
        onInput={(event) => player.scrub(event.currentTarget.valueAsNumber)}
        onChange={() => player.save()}
      />
      <datalist id="actions">
        {[...new Set(script.map((action) => String(action.atMs)))].map((time) => (
          <option key={time} value={time} />
        ))}
      </datalist>
      <span role="timer">{formatLabSeconds(atMs)}</span>
      <Choice label="Speed" value={player.speed} options={speedOptions} onChoose={(speed) => player.setSpeed(speed)} />
      {player.notice !== '' && <p role="alert">{player.notice}</p>}
    </section>
  )
}

export function ClusterControls({ player }: PlayerProps) {
  const { leader, leaders, areTimersHeld, violations } = player.timeline.cluster
  const [violation] = violations
  const status = leaders.map(({ id, node }) => `S${id} leads term ${node.raft.term}`).join(', and ') || 'No leader'
  return (
    <>
      <h2 class={violation && 'headline'}>
        <output>{violation ? `${brokenText(violation.property)}. ${reasonOf(violation)}` : status}</output>
      </h2>
      <div class="row cluster-actions">
        <Button onUse={() => player.propose()}>{actionLabels.propose}</Button>
        <Button isOff={leader === undefined} onUse={() => player.crashLeader()}>
          Crash leader
        </Button>
        <Button isOff={leader === undefined} onUse={() => player.perform('add')}>
          Add server
        </Button>
        <Button onUse={() => player.heal()}>Heal lines</Button>
        <Switch isOn={areTimersHeld} onUse={() => player.perform(areTimersHeld ? 'release' : 'hold')}>
          Hold timers
        </Switch>
      </div>
    </>
  )
}

export function ServerControls({ player }: PlayerProps) {
  const { servers, network } = player.timeline.cluster
  const { id, power, diskSpeed } = player.server
  const { role, term, commit, applied, conf } = player.server.view()
  const ids = [...servers.keys()]
  const [isDown, isVoter] = [power !== 'up', conf.voters.includes(id)]
  const cannotCampaign = isDown || !isVoter || role === 'leader'
  const action = (verb: ScriptVerb, isOff = false) => (
    <Button isOff={isOff || !player.allows(verb)} onUse={() => player.perform(verb, id)}>
      {actionLabels[verb]}
    </Button>
  )
  const line = (other: number) => {
    const [isOut, isIn] = [!network.isBlocked(id, other), !network.isBlocked(other, id)]
    const state = isOut && isIn ? 'open' : isOut ? 'out only' : isIn ? 'in only' : 'cut'
    return (
      <Button
        key={other}
        kind={state === 'open' ? '' : 'bad'}
        onUse={() => player.perform(isOut ? 'block' : isIn ? 'cut' : 'mend', id, other)}
      >
        S{other}: {state}
      </Button>
    )
  }
  return (
    <section class="panel stack selected-server" aria-label="Selected server">
      <div class="row">
        <Choice
          label="Server"
          value={id}
          options={ids.map((each) => [each, `Server S${each}`])}
          onChoose={(each) => player.selectServer(each)}
        />
        <span class="muted">
          {isDown ? power : role} · term {term} · committed {commit} · applied {applied.length}
        </span>
      </div>
      <div class="server-actions">
        {power === 'crashed' ? action('restart') : action('crash')}
        {power === 'paused' ? action('resume') : action('pause', isDown)}
        {diskSpeed === 'slow' ? action('fast') : action('slow')}
        {action('wipe')}
        {action('split')}
        {action('timeout', cannotCampaign)}
        {action('propose', isDown)}
        {action('read', isDown)}
        {action('snapshot', isDown)}
        {action('transfer', cannotCampaign)}
        {action('promote', isVoter)}
        {action('remove')}
      </div>
      <div class="row">
        <span class="muted">Lines</span>
        {ids.filter((other) => other !== id).map(line)}
      </div>
    </section>
  )
}
