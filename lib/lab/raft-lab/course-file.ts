/**
 * Reads a teacher's YAML file of lessons and challenges for the Raft lab (`--course`). Each error is reported with its line. A
 * link is a URL fragment that encodes the settings and actions of a simulated run.
 */
import { open } from 'node:fs/promises'
import { messageOf, SkeinError } from '../../base/errors.js'
import { textOfFile } from '../../base/text/decode-text.js'
import { type Challenge, type ChallengeGoal, challengeDefaults } from './challenges.js'
import { evaluateChallenge } from './check-link.js'
import { builtInCourse, type Course, isShortLink, resolveLink } from './course.js'
import type { Lesson, LessonRun } from './lessons.js'
import {
  actionsMax,
  fieldsOf,
  formatLink,
  fragmentOf,
  idForm,
  type LabLink,
  linkFields,
  runMaxMs,
  scriptVerbs,
  serversMax,
  stepMs,
} from './link.js'
import { raftRules, ruleNames, toggleRule } from './rules.js'
import { type SafetyProperty, safetyProperties } from './safety.js'
import { parseYaml, type YamlValue } from './yaml-value.js'

const fileBytesMax = 256 * 1024
/** Each challenge is replayed while the file is read. */
const itemsMax = 100
/** Longer texts would not fit the presenting mode. */
const charactersMax = { title: 60, text: 400 }

/**
 * The built-in lessons and challenges, followed by those of the file.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export async function readCourse(path: string): Promise<Course> {
  const chunks: Buffer[] = []
  try {
    const file = await open(path)
    for await (const chunk of file.createReadStream({ end: fileBytesMax })) chunks.push(chunk as Buffer)
  } catch (cause) {
    const message = `course: cannot read ${path} (${messageOf(cause)})`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'course', got: path }, { cause })
  }
  const bytes = Buffer.concat(chunks)
  // Decoding could shrink a file that was cut off to below the limit.
  return parseCourse(bytes.length > fileBytesMax ? bytes.toString() : textOfFile(bytes, path, 'course'), path)
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, whose message begins with `FILE:LINE:` */
export function parseCourse(text: string, file: string): Course {
  const reject = (line: number, reason: string): never => {
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${file}:${line}: ${reason}`, { option: 'course', got: file })
  }
  if (Buffer.byteLength(text) > fileBytesMax) reject(1, `the file is larger than ${fileBytesMax / 1024} KiB; split the course`)
  const root = parseYaml(text, reject).fields(['lessons', 'challenges'])
  const course = { lessons: [...builtInCourse.lessons], challenges: [...builtInCourse.challenges] }
  for (const item of root.optional('lessons')?.items(itemsMax) ?? []) course.lessons.push(readLesson(item, course))
  for (const item of root.optional('challenges')?.items(itemsMax) ?? []) course.challenges.push(readChallenge(item, course))
  return course
}

function readLesson(value: YamlValue, earlier: Course): Lesson {
  const { required, optional } = value.fields([
    'id',
    'title',
    'story',
    'question',
    'answer',
    'asked',
    'link',
    'end',
    'rule',
    'moments',
  ])
  const id = readId(required('id'), earlier.lessons)
  const link = { ...readLink(required('link'), earlier), lesson: id }
  const lastMs = Math.max(link.atMs, link.script.at(-1)?.atMs ?? 0)
  const endMs = readTime(optional('end'), link.atMs + stepMs, runMaxMs) ?? Math.min(runMaxMs, lastMs + 1000)
  const rule = optional('rule')?.oneOf(ruleNames)
  const taken = new Set<string>()
  const moments = (optional('moments')?.items(itemsMax) ?? []).map((item) => {
    const moment = item.fields(['at', 'caption', 'rule'])
    if (rule === undefined) moment.optional('rule')?.reject('the lesson has no `rule` that could be on or off')
    const atMs = readTime(moment.required('at'), link.atMs + stepMs, endMs)!
    const only = moment.optional('rule')?.oneOf(['on', 'off'])
    for (const state of only ? [only] : ['on', 'off']) {
      if (taken.has(`${atMs} ${state}`)) moment.required('at').reject('another caption has this time; join the two')
      taken.add(`${atMs} ${state}`)
    }
    return { atMs, caption: moment.required('caption').text(charactersMax.text), only }
  })
  const runWithRule = (state: 'on' | 'off'): LessonRun => ({
    link: formatLink(rule === undefined ? link : { ...link, off: toggleRule(link.off, rule, state) }),
    hasRule: state === 'on',
    story: required('story').text(charactersMax.text),
    endMs,
    moments: moments
      .filter(({ only = state }) => only === state)
      .sort((a, b) => a.atMs - b.atMs)
      .map(({ atMs, caption }) => [atMs, caption]),
  })
  const startsOff = rule !== undefined && link.off.includes(rule)
  if (optional('question') === undefined) optional('answer')?.reject('an answer needs a `question`')
  return {
    id,
    title: required('title').text(charactersMax.title),
    askedAtMs: readTime(optional('asked'), link.atMs, endMs) ?? endMs,
    question: optional('question')?.text(charactersMax.text) ?? '',
    answer: optional('answer')?.text(charactersMax.text) ?? '',
    ...runWithRule(startsOff ? 'off' : 'on'),
    ...(rule !== undefined && { rule: raftRules[rule].title, contrast: runWithRule(startsOff ? 'on' : 'off') }),
  }
}

function readChallenge(value: YamlValue, earlier: Course): Challenge {
  const { required, optional } = value.fields([
    'id',
    'title',
    'task',
    'hint',
    'link',
    'actions',
    'allow',
    'within',
    'goal',
    'solution',
  ])
  const start = readLink(required('link'), earlier)
  // The student acts after the opening, whatever moment the teacher's link happened to show.
  const atMs = Math.max(start.atMs, start.script.at(-1)?.atMs ?? 0)
  const allowed = optional('allow')?.items(scriptVerbs.length)
  const challenge: Challenge = {
    id: readId(required('id'), earlier.challenges),
    title: required('title').text(charactersMax.title),
    task: required('task').text(charactersMax.text),
    hint: optional('hint')?.text(charactersMax.text) ?? '',
    link: formatLink({ ...start, atMs }),
    actionsMax: required('actions').integer(1, actionsMax - start.script.length),
    verbs: allowed?.map((item) => item.oneOf(scriptVerbs)) ?? challengeDefaults.verbs,
    withinMs: readTime(optional('within'), atMs + stepMs, runMaxMs) ?? Math.min(runMaxMs, atMs + challengeDefaults.withinMs),
    goal: readGoal(required('goal')),
  }
  if (evaluateChallenge({ ...start, atMs }, challenge).outcome === 'solved')
    required('goal').reject('the run meets this goal without any action of the student')
  const solution = optional('solution')
  const result = solution && evaluateChallenge(readLink(solution, earlier), challenge)
  if (result?.outcome === 'unsolved') solution!.reject(`this link does not solve the challenge. ${result.reason}`)
  return challenge
}

function readGoal(value: YamlValue): ChallengeGoal {
  const countsMax = { leader: actionsMax, leaders: serversMax, term: 1000, confirmed: actionsMax, deleted: serversMax }
  const { optional } = value.fields(['break', ...Object.keys(countsMax)])
  const conditions = [
    ['break', optional('break')?.oneOf(Object.keys(safetyProperties) as SafetyProperty[])],
    ...Object.entries(countsMax).map(([key, max]) => [key, optional(key)?.integer(1, max)]),
  ].filter(([, wanted]) => wanted !== undefined)
  if (conditions.length === 0) value.reject('expected at least one condition, such as `break: Election Safety`')
  return Object.fromEntries(conditions) as ChallengeGoal
}

function readId(value: YamlValue, earlier: readonly { readonly id: string }[]): string {
  const id = value.text(40)
  if (!idForm.test(id)) value.reject('expected lower-case letters, digits and hyphens')
  if (earlier.some((each) => each.id === id)) value.reject(`"${id}" is built in or used above; choose another id`)
  return id
}

/** A short link may name a lesson or challenge that is built in, or `earlier` in the file. */
function readLink(value: YamlValue, earlier: Course): LabLink {
  const fragment = fragmentOf(value.text(fileBytesMax, 'put a link in quotes, because # begins a comment'))
  const names = [...fieldsOf(fragment).keys()]
  if (!names.some((name) => linkFields.includes(name))) value.reject('expected a link of the lab, such as "#seed=1&servers=3"')
  const unknown = names.find((name) => !linkFields.includes(name))
  if (unknown !== undefined) value.reject(`unknown field "${unknown.slice(0, 40)}"; expected some of ${linkFields.join(', ')}`)
  try {
    const link = resolveLink(fragment, earlier)
    for (const kind of isShortLink(fragment) ? (['lesson', 'challenge'] as const) : [])
      if (link[kind] !== '' && !earlier[`${kind}s`].some(({ id }) => id === link[kind]))
        value.reject(`there is no ${kind} "${link[kind]}" before this one; open the run in the lab, and press Copy link`)
    return { ...link, lesson: '', challenge: '', isPresenting: false }
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    return value.reject(error.message)
  }
}

function readTime(value: YamlValue | undefined, minMs: number, maxMs: number): number | undefined {
  return value && Math.ceil(value.integer(minMs, maxMs) / stepMs) * stepMs
}
