/**
 * Writes the story of a grader run: the numbered steps that show a student how their Raft failed. Each step has an event, such as
 * receiving a message, followed by the server's effects, such as replying.
 */
import { format, isDeepStrictEqual } from 'node:util'
import type { GraderMessage } from './actions.js'
import type { StoryStep } from './report.js'
import { clip, formatStudentValue } from './show.js'

const printedLinesMax = 5
const effectsMax = 8

/** Consecutive commands to one server that had the same effects. They take one line. */
interface CommandRun {
  readonly server: number
  readonly first: string
  readonly effects: readonly string[]
}

/** Writes one line for each step of a run. */
export class StoryWriter {
  readonly steps: StoryStep[] = []
  readonly #isFullLength: boolean
  readonly #stepOf = new Map<number, number>()
  readonly #states = new Map<number, string>()
  #count = 0
  #event = ''
  #command: string | undefined
  /** Set if the last line is a run that the next command may join. */
  #run: CommandRun | undefined
  #effects: string[] = []
  #printed: string[] = []
  /** How many more steps may be recorded, and how many have been left out. */
  #remaining = Number.POSITIVE_INFINITY
  #omitted = 0

  constructor(length: 'whole' | 'short') {
    this.#isFullLength = length === 'whole'
  }

  remark(text: string): void {
    this.#run = undefined
    this.steps.push({ step: null, text })
  }

  /** Records only the first `stepsMax` steps of `run`, unless the story is full length. */
  abridged(stepsMax: number, run: () => void): void {
    if (!this.#isFullLength) this.#remaining = stepsMax
    try {
      run()
    } finally {
      if (this.#omitted > 0) this.remark(`… ${this.#omitted} more steps`)
      this.#omitted = 0
      this.#remaining = Number.POSITIVE_INFINITY
    }
  }

  event(text: string): void {
    this.#event = text
  }

  command(command: string): void {
    this.#event = `receives the command ${command}`
    this.#command = command
  }

  delivery({ from, method, json, name, replyTo, deliveries, isShortened }: GraderMessage): void {
    const sentIn = this.#stepOf.get((replyTo?.name ?? name).action)
    const fields = formatStudentValue(JSON.parse(json))
    const again = deliveries > 0 ? 'a copy of ' : ''
    const origin = sentIn === undefined || (replyTo === undefined && sentIn === this.#count) ? '' : ` of step ${sentIn}`
    const what = replyTo === undefined ? `${clip(method, 40)}${origin}` : `reply to the ${clip(method, 40)}${origin}`
    this.#event = `receives ${again}S${from}'s ${what}${isShortened ? ', changed to cover an earlier part of its log:' : ''} ${fields}`
  }

  effect(text: string): void {
    if (this.#effects.at(-1) !== text) this.#effects.push(text)
  }

  /** Joins the effect to the one before, if that begins the same. */
  listed(beginning: string, item: string): void {
    const last = this.#effects.at(-1)
    if (!last?.startsWith(beginning)) this.#effects.push(beginning + item)
    else if (!last.slice(beginning.length).split(', ').includes(item))
      this.#effects.splice(-1, 1, `${last.replace(/^((?:[^,]*, ){3}).*/, '$1…')}, ${item}`)
  }

  print(values: readonly unknown[]): void {
    if (this.#printed.length < printedLinesMax) this.#printed.push(clip(format(...values)))
    else this.#printed[printedLinesMax] = '…'
  }

  /** Ends a step. A step without an event is recorded only if it had an effect or broke a rule. */
  end(action: number, server: number, state: string, mistake: string | undefined): void {
    const [event, effects, printed] = [this.#event, this.#effects, this.#printed]
    ;[this.#event, this.#effects, this.#printed] = ['', [], []]
    const command = printed.length === 0 && mistake === undefined ? this.#command : undefined
    this.#command = undefined
    if (event === '' && effects.length === 0 && mistake === undefined) return
    if (this.#remaining-- <= 0) {
      this.#omitted++
      this.#count++
      return
    }
    const listed = effects.length > effectsMax ? [...effects.slice(0, 4), '…', ...effects.slice(-3)] : effects
    const text = [`S${server} ${event || 'runs a timer'}`, ...listed].join('; ')
    const joined = this.#joinCommands(server, command, listed)
    if (joined !== undefined) this.steps.pop()
    else this.#count++
    this.#stepOf.set(action, this.#count)
    const hasChanged = state !== '' && state !== this.#states.get(server)
    this.#states.set(server, state)
    this.steps.push({
      step: this.#count,
      text: joined ?? text,
      ...(hasChanged ? { state: `S${server}: ${state}` } : {}),
      ...(printed.length > 0 ? { printed } : {}),
      ...(mistake === undefined ? {} : { mistake }),
    })
  }

  /** Returns the line that replaces the last one, if the command continues its run. */
  #joinCommands(server: number, command: string | undefined, effects: readonly string[]): string | undefined {
    const run = this.#run
    if (command !== undefined && run?.server === server && isDeepStrictEqual(run.effects, effects))
      return [`S${server} receives the commands ${run.first} to ${command}`, ...effects].join('; ')
    this.#run = command === undefined ? undefined : { server, first: command, effects }
    return undefined
  }
}

/** Keeps the beginning, the end, and the steps that lead to the mistake. */
export function shortenSteps(steps: readonly StoryStep[], stepsMax: number): StoryStep[] {
  if (steps.length <= stepsMax) return [...steps]
  const mistakeAt = steps.findIndex(({ mistake }) => mistake !== undefined)
  const part = Math.floor(stepsMax / 3)
  const isRetained = (at: number): boolean => at < part || at >= steps.length - part || (at <= mistakeAt && at > mistakeAt - part)
  return steps.flatMap((step, at) => (isRetained(at) ? [step] : isRetained(at - 1) ? [{ step: null, text: '…' }] : []))
}
