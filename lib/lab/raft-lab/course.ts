import { type Challenge, challenges } from './challenges.js'
import { type Lesson, lessons } from './lessons.js'
import { type LabLink, parseLink } from './link.js'

/**
 * The lessons and challenges of the Raft lab, an interactive teaching page. It is plain data, because it is embedded in the page
 * as JSON.
 */
export interface Course {
  readonly lessons: readonly Lesson[]
  readonly challenges: readonly Challenge[]
}

export const builtInCourse: Course = { lessons, challenges }

/**
 * Parses a link of the page. A short link such as `#lesson=4&off=up-to-date` describes no run, and stands for the start of its
 * lesson or challenge.
 * @throws {RangeError}
 */
export function resolveLink(fragment: string, course: Course): LabLink {
  const link = parseLink(fragment)
  const fields = new URLSearchParams(fragment.replace(/^#/, ''))
  if (['seed', 'servers', 'script'].some((name) => fields.has(name))) return link
  const lesson = course.lessons.find(({ id }) => id === link.lesson)
  const contrast = lesson?.contrast && parseLink(lesson.contrast.link)
  const named = lesson ?? course.challenges.find(({ id }) => id === link.challenge)
  if (named === undefined) return link
  const start = fields.has('off') && contrast?.off.join() === link.off.join() ? contrast : parseLink(named.link)
  return {
    ...start,
    off: fields.has('off') ? link.off : start.off,
    atMs: fields.has('at') ? link.atMs : start.atMs,
    challenge: link.challenge,
    isPresenting: link.isPresenting,
  }
}
