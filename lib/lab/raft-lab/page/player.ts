/**
 * The controller of the Raft lab's page, which runs in the browser. The URL fragment (the link) encodes the whole simulated run,
 * so any moment can be shared. A `telling` is one of a lesson's two scripted runs: with or without the Raft rule that it teaches.
 */
import { actionLabels } from '../action-labels.js'
import type { Challenge } from '../challenges.js'
import { type Course, resolveLink } from '../course.js'
import { forkOf, isRewound } from '../forks.js'
import type { Lesson, LessonRun } from '../lessons.js'
import { actionsMax, formatLink, type LabLink, type LabSettings, parseLink, runMaxMs, type ScriptVerb, stepMs } from '../link.js'
import { defaultSpeed, type KeyMoment, latestMoment, lessonRunOf, readingPauseMs } from '../moments.js'
import type { LabServer } from '../server.js'
import type { LabMove } from '../strokes.js'
import { Timeline } from '../timeline.js'
import { attemptOf, type ChallengeAttempt } from './attempt.js'

export interface PlayerProps {
  readonly player: Player
}

/** What a link does not say. It is kept in the history's entry, so that reload and Back restore it. */
interface View {
  readonly speed: number
  readonly serverId: number
  readonly messageId: number | undefined
  readonly horizonMs: number
  readonly epilogue: number
}

const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)')
/** A hidden tab gets no frames. The cap keeps the run from jumping ahead when the tab returns. */
const frameMaxMs = 100
/** In a run where nothing more happens, one press of Next skips this far. */
const skipMaxMs = 3000
/** While playing, the URL follows this often. Browsers limit how often it may change. */
const saveEveryMs = 1000

/** The state of the page. It connects a timeline to the browser's animation frames, URL and history. */
export class Player {
  timeline = new Timeline(parseLink(''))
  isPlaying = false
  speed = defaultSpeed
  messageId: number | undefined
  notice = ''
  /** The end of the time slider. */
  horizonMs = 0
  /** After a lesson's run, the presenting mode shows its question (1) and then its answer (2). */
  epilogue = 0
  /** The simulated time from which the presenting mode last advanced. */
  previousMomentMs = 0
  readonly course: Course
  #serverId = 1
  /** Lab time since the last whole step. */
  #partialMs = 0
  #frame = 0
  /** Real time that playing still waits at a caption. */
  #readingMs = 0
  #savedAtMs = 0
  /** The latest time of this run that the user has seen. */
  #reachedMs = 0
  /** Whether the history's entry holds a run as it was opened, which an action must not overwrite. */
  #isOriginal = true
  readonly #draw: (part: 'all' | 'ring') => void

  constructor(course: Course, draw: (part: 'all' | 'ring') => void) {
    this.course = course
    this.#draw = draw
  }

  get lesson(): Lesson | undefined {
    return this.course.lessons.find(({ id }) => id === this.timeline.link.lesson)
  }

  get telling(): LessonRun | undefined {
    return this.lesson && lessonRunOf(this.lesson, this.timeline.link)
  }

  /** The lesson's question and answer. They are about its first run, and may be false for the other. */
  get quiz(): readonly string[] {
    const { lesson, telling } = this
    return lesson === undefined || (telling !== undefined && telling !== lesson)
      ? []
      : [lesson.question, lesson.answer].filter(Boolean)
  }

  get otherTelling(): LessonRun | undefined {
    const { lesson } = this
    return lesson?.contrast && (this.telling === lesson.contrast ? lesson : lesson.contrast)
  }

  get challenge(): Challenge | undefined {
    return this.course.challenges.find(({ id }) => id === this.timeline.link.challenge)
  }

  get attempt(): ChallengeAttempt | undefined {
    return this.challenge && attemptOf(this.timeline.link, this.challenge)
  }

  /** The latest key moment. What happens before a lesson's start is not one. */
  get moment(): KeyMoment | undefined {
    const moment = latestMoment(this.timeline.cluster, this.telling)
    return moment !== undefined && moment.atMs > this.#startMs ? moment : undefined
  }

  get isFinished(): boolean {
    return this.#isLessonOver && this.epilogue === this.quiz.length
  }

  /** Whether the lesson's run has nothing more to show. */
  get #isLessonOver(): boolean {
    return this.epilogue > 0 || this.timeline.cluster.nowMs >= (this.telling?.endMs ?? Infinity)
  }

  get #startMs(): number {
    const start = this.telling ?? this.lesson ?? this.challenge
    return start === undefined ? 0 : parseLink(start.link).atMs
  }

  get server(): LabServer {
    const { servers } = this.timeline.cluster
    return servers.get(this.#serverId) ?? [...servers.values()][0]!
  }

  /** The time at which to draw moving things. Undefined if the user asked for reduced motion. */
  get motionMs(): number | undefined {
    return reducedMotion.matches ? undefined : this.timeline.cluster.nowMs + this.#partialMs
  }

  /** Loads the run from the URL. A link opens paused, so that everybody sees the same moment. */
  load(): void {
    this.#stop()
    try {
      this.timeline = new Timeline(resolveLink(location.hash, this.course))
      const { lesson, challenge } = this.timeline.link
      if ((lesson !== '' && !this.lesson) || (challenge !== '' && !this.challenge))
        this.notice = `This lab does not have "${this.lesson ? challenge : lesson || challenge}". A teacher's course needs skein lab --course FILE.`
    } catch (error) {
      if (!(error instanceof RangeError)) throw error
      this.notice = `This link cannot be played. ${error.message}.`
    }
    this.previousMomentMs = this.timeline.cluster.nowMs - stepMs
    const view = (history.state ?? {}) as Partial<View>
    this.speed = view.speed ?? this.speed
    this.#serverId = view.serverId ?? this.#serverId
    this.messageId = view.messageId
    this.epilogue = Math.min(view.epilogue ?? 0, this.quiz.length)
    this.horizonMs =
      view.horizonMs ??
      (this.telling ?? this.lesson)?.endMs ??
      Math.min(runMaxMs, (this.timeline.link.script.at(-1)?.atMs ?? 0) + 3000)
    this.#reachedMs = 0
    this.#isOriginal = true
    if (location.hash === '' && !reducedMotion.matches) this.toggle()
    this.#show()
  }

  /** Opens another run in the same mode. */
  choose(fragment: string): void {
    this.#open({ ...resolveLink(fragment, this.course), isPresenting: this.timeline.link.isPresenting })
  }

  /** Replays the script with other rules. If the lesson has a run of its own for those rules, plays that run. */
  configure(change: Partial<LabSettings>): void {
    const link = { ...this.timeline.link, ...change, atMs: this.#startMs }
    const other = this.telling && this.otherTelling && parseLink(this.otherTelling.link)
    if (other && formatLink({ ...link, script: other.script, isPresenting: false }) === formatLink(other)) this.contrast()
    else this.#open(link)
  }

  /** Starts an empty run with another size or seed. */
  renew(change: Partial<LabSettings>): void {
    this.#open({ ...this.timeline.link, ...change, script: [], lesson: '', challenge: '', atMs: 0 })
  }

  /** Starts the lesson again, with its rule switched. */
  contrast(): void {
    if (this.otherTelling === undefined) this.#showNotice('Choose a lesson that has a rule to switch.')
    else this.choose(this.otherTelling.link)
  }

  /** Enters or leaves the presenting mode. */
  present(): void {
    const { link } = this.timeline
    this.#open({ ...link, isPresenting: !link.isPresenting })
  }

  /** Plays up to the next key moment. A second press skips the rest of the way. */
  next(): void {
    const { nowMs } = this.timeline.cluster
    if (this.isFinished) return
    this.notice = ''
    if (!this.isPlaying) this.previousMomentMs = nowMs
    if (this.#isLessonOver) this.#showEpilogue(this.epilogue + 1)
    else if (!this.isPlaying && !reducedMotion.matches) this.toggle()
    else {
      this.#playTo(nowMs + skipMaxMs)
      this.#pause()
    }
    this.save()
  }

  /** Returns to the previous key moment. */
  back(): void {
    this.notice = ''
    if (this.epilogue > 0) this.#showEpilogue(this.epilogue - 1)
    else {
      this.#stop()
      this.timeline.seek(Math.max(0, this.timeline.cluster.nowMs - stepMs))
      this.timeline.seek(this.moment?.atMs ?? this.#startMs)
      this.previousMomentMs = this.timeline.cluster.nowMs - stepMs
    }
    this.save()
  }

  toggle(): void {
    if (this.isPlaying) this.#stop()
    else {
      this.isPlaying = true
      this.notice = ''
      this.epilogue = 0
      this.#requestFrame(performance.now())
    }
    this.save()
  }

  stepForward(): void {
    this.#stop()
    this.timeline.stepForward()
    this.save()
  }

  stepBack(): void {
    this.#stop()
    this.timeline.stepBack()
    this.save()
  }

  setSpeed(speed: number): void {
    this.speed = speed
    this.#readingMs = 0
    this.save()
  }

  /** Moves to a time without updating the URL, because browsers limit how often that may change. */
  scrub(toMs: number): void {
    this.#stop()
    this.timeline.seek(toMs)
    this.#show()
  }

  showAskedMoment(): void {
    this.scrub(this.lesson!.askedAtMs)
    this.save()
  }

  /** Discards the actions after the current moment. The original run stays in the browser's history. */
  fork(): void {
    const { link } = this.timeline
    const fork = forkOf(link, this.challenge && parseLink(this.challenge.link))
    this.#pushEntry(fork)
    if (fork.atMs === link.atMs) this.timeline.fork()
    else this.timeline = new Timeline(fork)
    this.epilogue = 0
    this.#reachedMs = 0
    this.#isOriginal = false
    const what =
      fork.atMs === link.atMs ? 'Forked: a new run starts here.' : "A fresh attempt starts after the challenge's opening."
    this.notice = `${what} The browser's Back button returns to the original run.`
    this.save()
  }

  allows(verb: ScriptVerb): boolean {
    return this.challenge?.verbs.includes(verb) ?? true
  }

  perform(...move: LabMove): void {
    this.performAll([move])
  }

  /** Performs the actions of one gesture. */
  performAll(moves: readonly LabMove[]): void {
    const [forbidden] = moves.find(([verb]) => !this.allows(verb)) ?? []
    if (forbidden !== undefined) this.#showNotice(`The challenge does not allow the action "${actionLabels[forbidden]}".`)
    if (forbidden !== undefined || moves.length === 0) return
    const { link } = this.timeline
    this.notice = ''
    if (isRewound(link, Math.max(this.#reachedMs, this.challenge ? this.#startMs : 0))) this.fork()
    else if (this.#isOriginal) this.#pushEntry(link)
    this.epilogue = 0
    this.#readingMs = 0
    this.#isOriginal = false
    if (!moves.every((move) => this.timeline.perform(...move)))
      this.notice = `A run holds at most ${actionsMax} actions. Go back or start a new run.`
    this.save()
  }

  heal(): void {
    this.perform('heal')
  }

  propose(): void {
    this.perform('propose', (this.timeline.cluster.leader ?? this.server).id)
  }

  crashLeader(): void {
    const { leader } = this.timeline.cluster
    if (leader === undefined) this.#showNotice('There is no leader to crash.')
    else this.perform('crash', leader.id)
  }

  selectServer(id: number): void {
    this.#serverId = id
    this.save()
  }

  openMessage(id: number): void {
    this.#stop()
    this.messageId = id
    this.save()
  }

  closeMessage(): void {
    this.messageId = undefined
    this.save()
  }

  async copyLink(): Promise<void> {
    if (this.isPlaying) this.#stop()
    this.save()
    const copied = formatLink(this.timeline.link)
    let notice = 'The link to this moment is copied.'
    try {
      await navigator.clipboard.writeText(location.href)
    } catch {
      // Browsers deny the clipboard to pages that come from another machine over plain HTTP.
      notice = 'Copy the link to this moment from the address bar.'
    }
    if (formatLink(this.timeline.link) === copied) this.#showNotice(notice)
  }

  /** Redraws, and writes the current moment into the history's entry. */
  save(): void {
    this.#show()
    const { speed, messageId, horizonMs, epilogue } = this
    const view: View = { speed, serverId: this.#serverId, messageId, horizonMs, epilogue }
    history.replaceState(view, '', formatLink(this.timeline.link))
    this.#savedAtMs = performance.now()
  }

  #open(link: LabLink): void {
    this.#pushEntry(link)
    this.load()
  }

  /** Leaves the current moment behind for the browser's Back button. */
  #pushEntry(link: LabLink): void {
    this.save()
    history.pushState(null, '', formatLink(link))
  }

  #requestFrame(lastMs: number): void {
    this.#frame = requestAnimationFrame((frameMs) => {
      this.#requestFrame(frameMs)
      const passedMs = Math.max(0, Math.min(frameMs - lastMs, frameMaxMs))
      if (this.#readingMs > 0) this.#readingMs -= passedMs
      else this.#advance(passedMs * this.speed)
    })
  }

  #advance(byMs: number): void {
    const { cluster } = this.timeline
    const fromMs = cluster.nowMs
    const toMs = fromMs + this.#partialMs + byMs
    if (this.#playTo(toMs) === 'pause') {
      this.#pause()
      this.save()
      return
    }
    this.#partialMs = this.#readingMs > 0 ? 0 : toMs - cluster.nowMs
    if (cluster.nowMs === fromMs) this.#draw('ring')
    else if (performance.now() - this.#savedAtMs > saveEveryMs) this.save()
    else this.#show()
  }

  /** Stops early at the end of the lesson or of the run, at a caption that needs time, and while presenting at each key moment. */
  #playTo(toMs: number): 'pause' | 'go on' {
    const { timeline, telling } = this
    const { cluster, link } = timeline
    const endMs = (telling ?? this.lesson)?.endMs
    while (cluster.nowMs + stepMs <= toMs && !timeline.isOver) {
      timeline.seek(cluster.nowMs + stepMs)
      if (cluster.nowMs === endMs || (link.isPresenting && latestMoment(cluster, telling)?.atMs === cluster.nowMs)) return 'pause'
      this.#readingMs = telling === undefined ? 0 : readingPauseMs(telling, cluster.nowMs, this.speed)
      if (this.#readingMs > 0) break
    }
    return timeline.isOver ? 'pause' : 'go on'
  }

  /** If the lesson's run ends without a caption of its own, the question follows at once. */
  #pause(): void {
    this.#stop()
    const { cluster, link, isOver } = this.timeline
    if (isOver)
      this.notice = `A run ends after ${runMaxMs / 1000} s, or earlier if it floods its lines. Go back or start a new run.`
    if (link.isPresenting && this.#isLessonOver && !this.isFinished && this.moment?.atMs !== cluster.nowMs) this.#showEpilogue(1)
  }

  /** The question and the answer are shown at the moment that they refer to. The slide before them is the end of the run. */
  #showEpilogue(epilogue: number): void {
    const { askedAtMs, endMs } = this.lesson!
    this.epilogue = epilogue
    this.timeline.seek(epilogue > 0 ? askedAtMs : endMs)
  }

  /** Every move in time begins here, so this also removes the notice, which is about one moment. */
  #stop(): void {
    cancelAnimationFrame(this.#frame)
    this.isPlaying = false
    this.#partialMs = 0
    this.#readingMs = 0
    this.epilogue = 0
    this.notice = ''
  }

  #showNotice(notice: string): void {
    this.notice = notice
    this.#show()
  }

  #show(): void {
    this.#reachedMs = Math.max(this.#reachedMs, this.timeline.cluster.nowMs)
    this.horizonMs = Math.max(this.horizonMs, this.#reachedMs)
    this.#draw('all')
  }
}
