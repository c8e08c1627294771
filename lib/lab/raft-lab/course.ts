import { type Challenge, challenges } from './challenges.js'
import { type Lesson, lessons } from './lessons.js'
import { fieldsOf, type LabLink, parseLink } from './link.js'

/**
 * The lessons and challenges of the Raft lab, an interactive teaching page. It is plain data, because it is embedded in the page
 * as JSON.
 */
export interface Course {
  readonly lessons: readonly Lesson[]
  readonly challenges: readonly Challenge[]
}

export const builtInCourse: Course = { lessons, challenges }

/** Whether the link leaves its run to the lesson or challenge that it names. */
export function isShortLink(fragment: string): boolean {
  const fields = fieldsOf(fragment)
  return !['seed', 'servers', 'script'].some((name) => fields.has(name))
}

/**
 * Parses a link of the page. A short link such as `#lesson=4&off=up-to-date` describes no run, and stands for the start of its
 * lesson or challenge.
 * @throws {RangeError}
 */
export function resolveLink(fragment: string, course: Course): LabLink {
  const link = parseLink(fragment)
  if (!isShortLink(fragment)) return link
  const fields = fieldsOf(fragment)
  const lesson = course.lessons.find(({ id }) => id === link.lesson)
  const contrast = lesson?.contrast && parseLink(lesson.contrast.link)
  const named = lesson ?? course.challenges.find(({ id }) => id === link.challenge)
  if (named === undefined) return link
  const start = fields.has('off') && contrast?.off.join() === link.off.join() ? contrast : parseLink(named.link)
  return {
    ...start,
    off: fields.has('off') ? link.off : start.off,
    preVote: fields.has('prevote') ? link.preVote : start.preVote,
    checkQuorum: fields.has('checkquorum') ? link.checkQuorum : start.checkQuorum,
    atMs: fields.has('at') ? link.atMs : start.atMs,
    challenge: link.challenge,
    isPresenting: link.isPresenting,
  }
}
