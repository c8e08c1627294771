import { type Lesson, lessons } from '../lessons.js'
import { actionsMax, formatLink, parseLink, runMaxMs, type Settings, type Verb } from '../link.js'
import type { Server } from '../server.js'
import { Timeline } from '../timeline.js'

export interface Props {
  readonly player: Player
}

const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)')
/** A hidden tab gets no frames. The cap keeps the run from jumping ahead when the tab returns. */
const frameMaxMs = 100

/** The state of the page: ties a timeline to the browser's frames, address and history. */
export class Player {
  timeline = new Timeline(parseLink(''))
  isPlaying = false
  speed = 0.1
  messageId: number | undefined
  notice = ''
  /** The end of the time slider. */
  horizonMs = 0
  #serverId = 1
  /** Lab time since the last whole step. */
  #partialMs = 0
  #frame = 0
  readonly #draw: (part: 'all' | 'ring') => void

  constructor(draw: (part: 'all' | 'ring') => void) {
    this.#draw = draw
  }

  get lesson(): Lesson | undefined {
    return lessons[this.timeline.link.lesson - 1]
  }

  get server(): Server {
    const { servers } = this.timeline.cluster
    return servers.get(this.#serverId) ?? [...servers.values()][0]!
  }

  /** The time at which to draw moving things. Undefined if the user asked for reduced motion. */
  get motionMs(): number | undefined {
    return reducedMotion.matches ? undefined : this.timeline.cluster.nowMs + this.#partialMs
  }

  /** Shows the run in the address. A link opens paused, so that everybody sees the same moment. */
  load(): void {
    this.#stop()
    this.notice = ''
    this.messageId = undefined
    try {
      this.timeline = new Timeline(parseLink(location.hash))
    } catch (error) {
      if (!(error instanceof RangeError)) throw error
      this.notice = `This link cannot be played. ${error.message}.`
    }
    this.horizonMs = this.lesson?.endMs ?? Math.min(runMaxMs, (this.timeline.link.script.at(-1)?.atMs ?? 0) + 3000)
    if (location.hash === '' && !reducedMotion.matches) this.toggle()
    this.#show()
  }

  open(fragment: string): void {
    history.pushState(null, '', fragment)
    this.load()
  }

  /** Replays the script with other rules, or starts an empty run with another size or seed. */
  configure(change: Partial<Settings>): void {
    const fresh = 'servers' in change || 'seed' in change ? { script: [], lesson: 0 } : {}
    this.open(formatLink({ ...this.timeline.link, ...change, ...fresh, atMs: 0 }))
  }

  toggle(): void {
    if (this.isPlaying) this.#stop()
    else {
      this.isPlaying = true
      this.#requestFrame(performance.now())
    }
    this.save()
  }

  step(direction: 'forward' | 'back'): void {
    this.#stop()
    if (direction === 'forward') this.timeline.stepForward()
    else this.timeline.stepBack()
    this.save()
  }

  /** Leaves the address alone, because browsers limit how often it may change. */
  scrub(toMs: number): void {
    this.#stop()
    this.timeline.seek(toMs)
    this.#show()
  }

  fork(): void {
    this.save()
    this.timeline.fork()
    history.pushState(null, '', formatLink(this.timeline.link))
    this.#tell("Forked: later actions are discarded. The browser's Back button returns to the original run.")
  }

  act(verb: Verb, ...args: number[]): void {
    this.notice = ''
    if (this.timeline.upcoming.length > 0) this.fork()
    if (!this.timeline.act(verb, ...args)) this.notice = `A run holds at most ${actionsMax} actions. Go back or start a new run.`
    this.save()
  }

  propose(): void {
    this.act('propose', (this.timeline.cluster.leader ?? this.server).id)
  }

  crashLeader(): void {
    const { leader } = this.timeline.cluster
    if (leader === undefined) this.#tell('There is no leader to crash.')
    else this.act('crash', leader.id)
  }

  selectServer(id: number): void {
    this.#serverId = id
    this.#show()
  }

  openMessage(id: number): void {
    this.#stop()
    this.messageId = id
    this.save()
  }

  async copyLink(): Promise<void> {
    this.save()
    try {
      await navigator.clipboard.writeText(location.href)
      this.#tell('The link to this moment is copied.')
    } catch {
      // Browsers deny the clipboard to pages that come from another machine over plain HTTP.
      this.#tell('Copy the link to this moment from the address bar.')
    }
  }

  /** Redraws, and writes the present moment into the address. */
  save(): void {
    this.#show()
    history.replaceState(null, '', formatLink(this.timeline.link))
  }

  #requestFrame(lastMs: number): void {
    this.#frame = requestAnimationFrame((frameMs) => {
      this.#requestFrame(frameMs)
      this.#advance(Math.max(0, Math.min(frameMs - lastMs, frameMaxMs)) * this.speed)
    })
  }

  #advance(byMs: number): void {
    const { cluster } = this.timeline
    const fromMs = cluster.nowMs
    const endMs = this.lesson !== undefined && fromMs < this.lesson.endMs ? this.lesson.endMs : runMaxMs
    const toMs = Math.min(endMs, fromMs + this.#partialMs + byMs)
    this.timeline.seek(toMs)
    this.#partialMs = toMs - cluster.nowMs
    if (toMs === runMaxMs) this.notice = `A run ends after ${runMaxMs / 1000} s. Go back or start a new run.`
    if (toMs === endMs) this.toggle()
    else if (cluster.nowMs === fromMs) this.#draw('ring')
    else this.#show()
  }

  #stop(): void {
    cancelAnimationFrame(this.#frame)
    this.isPlaying = false
    this.#partialMs = 0
  }

  #tell(notice: string): void {
    this.notice = notice
    this.#show()
  }

  #show(): void {
    this.horizonMs = Math.max(this.horizonMs, this.timeline.cluster.nowMs)
    this.#draw('all')
  }
}
