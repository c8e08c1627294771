/**
 * Finds the key moments of a Raft lab run, at which the presenting mode pauses, and their captions. A `telling` is one of a
 * lesson's two scripted runs: with or without the Raft rule that it teaches.
 */
import type { Annotation, LabCluster, Violation } from './cluster.js'
import type { Lesson, LessonRun } from './lessons.js'
import { formatLink, type LabLink, parseLink } from './link.js'
import { thesisDeviations } from './thesis-deviations.js'

export interface KeyMoment {
  readonly atMs: number
  readonly caption: string
  /** Set if a property broke at this moment. */
  readonly violation?: Violation
}

/** More annotations of one instant would not fit the caption. */
const annotationsMax = 3
/** About 240 words a minute. */
const readingMsPerCharacter = 45
/** Simulated time per real time. */
export const defaultSpeed = 0.1

/**
 * Returns the lesson's run that the link plays. Undefined once the user has changed the run, because the captions would then be
 * wrong.
 */
export function lessonRunOf(lesson: Lesson, link: LabLink): LessonRun | undefined {
  const runOf = (each: LabLink) => formatLink({ ...each, atMs: 0, lesson: '', challenge: '', isPresenting: false })
  return [lesson, lesson.contrast].find((telling) => telling && runOf(parseLink(telling.link)) === runOf(link))
}

/**
 * The latest key moment up to now. A safety violation always counts as one. If there are no lesson captions, the run's own
 * annotations are used.
 */
export function latestMoment(
  { nowMs, annotations, violations }: LabCluster,
  telling: LessonRun | undefined,
): KeyMoment | undefined {
  const narrated = telling?.moments.length ? narratedMoment(telling, nowMs) : annotatedMoment(annotations)
  const violation = violations.find(({ atMs }) => atMs === violations.at(-1)!.atMs)
  if (violation === undefined || violation.atMs < (narrated?.atMs ?? 0)) return narrated
  return { atMs: violation.atMs, caption: reasonOf(violation), violation }
}

/**
 * How long playing waits at `atMs`, in real time, so that a caption which begins there can be read before the next one replaces
 * it. Whoever plays faster than the default speed gets less time.
 */
export function readingPauseMs({ moments }: LessonRun, atMs: number, speed: number): number {
  const at = moments.findIndex(([each]) => each === atMs)
  const [caption, next] = [moments[at], moments[at + 1]]
  if (caption === undefined || next === undefined) return 0
  const readingMs = caption[1].length * readingMsPerCharacter * Math.min(1, defaultSpeed / speed)
  return Math.max(0, readingMs - (next[0] - atMs) / speed)
}

export function reasonOf({ how, cause }: Violation): string {
  return cause === undefined ? how : `${how} Cause: ${cause}`
}

/**
 * Describes the latest deviation of skein's Raft from Ongaro's thesis since `sinceMs`. Ignored stale messages are left out,
 * because they repeat and would hide the others.
 */
export function departureSince(annotations: readonly Annotation[], sinceMs: number): string | undefined {
  const annotation = annotations.findLast(({ departure }) => departure !== undefined && departure !== 'staleTerm')
  if (annotation === undefined || annotation.atMs <= sinceMs) return undefined
  // No caption mentions that a server has stopped itself, so the remark would seem to be about the lesson's rule.
  return annotation.departure === 'stopping'
    ? `${annotation.text} ${thesisDeviations.stopping}`
    : thesisDeviations[annotation.departure!]
}

/** The latest of the lesson's own captions. */
export function narratedMoment({ moments }: LessonRun, nowMs: number): KeyMoment | undefined {
  const moment = moments.findLast(([atMs]) => atMs <= nowMs)
  return moment && { atMs: moment[0], caption: moment[1] }
}

/** Builds a caption from the latest annotations that are marked as key, or that report a decision which Raft forbids (`breach`). */
function annotatedMoment(annotations: readonly Annotation[]): KeyMoment | undefined {
  const isKey = (annotation: Annotation) => annotation.isKey === true || annotation.breach !== undefined
  const atMs = annotations.findLast(isKey)?.atMs
  if (atMs === undefined) return undefined
  const texts = annotations.flatMap((annotation) => (annotation.atMs === atMs && isKey(annotation) ? [annotation.text] : []))
  return { atMs, caption: texts.slice(-annotationsMax).join(' ') }
}
