/**
 * Tests the parser for course files, the YAML with which a teacher adds lessons and challenges to the Raft lab. A "link" encodes
 * a simulated run as `TIME_MS:ACTION:SERVER` steps. A lesson's `contrast` is a second run to compare it with.
 */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { isSkeinError } from '../../../../lib/base/errors.js'
import { pick, randomBelow, seededRandom } from '../../../../lib/base/random.js'
import { checkLink } from '../../../../lib/lab/raft-lab/check-link.js'
import { builtInCourse } from '../../../../lib/lab/raft-lab/course.js'
import { parseCourse, readCourse } from '../../../../lib/lab/raft-lab/course-file.js'
import { parseLink } from '../../../../lib/lab/raft-lab/link.js'
import { Timeline } from '../../../../lib/lab/raft-lab/timeline.js'

const manual = readFileSync(new URL('../../../../../docs/reference/lab-course.md', import.meta.url), 'utf8')
const example = /```yaml\n(.*?)```/s.exec(manual)![1]!
const lesson = 'lessons:\n  - id: own\n    title: no\n    story: Text.\n    link: "#servers=3"\n'
/** A challenge without its goal. It allows one action, and must be solved within 500 ms. `hold` stops the election timers. */
const challenge =
  'challenges:\n  - id: own\n    title: T\n    task: T\n    link: "#script=0:hold"\n    actions: 1\n    within: 500\n'

t.test("the manual's example gives a lesson with two runs, and a challenge that can be checked", async (t) => {
  const course = parseCourse(example, 'course.yaml')
  t.same(course.lessons.slice(0, -1), builtInCourse.lessons)
  const own = course.lessons.at(-1)!
  // The number of safety properties that a run violates. A run's `moments` are its timed captions.
  const brokenIn = ({ link, endMs } = own.contrast!) =>
    new Timeline({ ...parseLink(link), atMs: endMs }).cluster.safety.broken.size
  t.same([brokenIn(own), brokenIn()], [0, 1])
  t.same(
    [own.moments.map(([atMs]) => atMs), own.contrast!.moments.map(([atMs]) => atMs)],
    [
      [420, 530],
      [420, 480],
    ],
  )
  const solution = /solution: "(.*)"/.exec(example)![1]!
  const link = `${solution}&challenge=${course.challenges.at(-1)!.id}`
  t.equal(checkLink(link, course).outcome, 'solved')
  t.match(checkLink(link), { outcome: 'invalid', reason: '--course' })
  t.notMatch(JSON.stringify(course), /script=([^&]*)/.exec(solution)![1]!, 'the solution does not reach the page')
})

t.test('a short link stands for the run of the lesson or challenge that it names', async (t) => {
  const { lessons, challenges } = builtInCourse
  for (const [short, expected] of [
    ['#lesson=4&off=up-to-date', lessons[4]!.contrast!.link],
    ['http://127.0.0.1:7238/#lesson=1&off=majority&present=1', lessons[1]!.contrast!.link],
    ['#lesson=7&prevote=0', lessons[7]!.contrast!.link],
    ['#challenge=figure-8', challenges.at(-1)!.link],
  ] as const) {
    const { link } = parseCourse(lesson.replace('#servers=3', short), 'f').lessons.at(-1)!
    t.same(parseLink(link), { ...parseLink(expected), lesson: 'own' }, short)
  }
})

t.test('a YAML value such as `no` stays a string', async (t) => {
  t.has(parseCourse(lesson, 'f').lessons.at(-1), { title: 'no', question: '', endMs: 1000 })
})

t.test('each goal is met only when its condition holds', async (t) => {
  // Columns: a goal, a script that meets it, and one that does not. `timeout` makes a server start an election, `propose` sends
  // it a write, and `confirmed` counts acknowledged writes.
  for (const [goal, good, bad] of [
    ['leader: 2', '0:timeout:2', '0:timeout:3'],
    ['term: 2', '0:timeout:2,0:timeout:2', '0:timeout:2'],
    ['confirmed: 1, leader: 1', '0:timeout:1,200:propose:1', '0:timeout:2,200:propose:2'],
  ] as const) {
    const course = parseCourse(`${challenge.replace('actions: 1', 'actions: 2')}    goal: { ${goal} }\n`, 'f')
    const outcomes = [good, bad].map((script) => checkLink(`#script=0:hold,${script}`, course, 'own').outcome)
    t.same(outcomes, ['solved', 'unsolved'], goal)
  }
})

t.test('a mistake is refused with its line', async (t) => {
  for (const [text, message] of [
    ['', 'f:1: the file: expected a map'],
    ['lesson: []', 'f:1: lesson: unknown key; expected one of lessons, challenges'],
    [lesson.replace('"#servers=3"', '#servers=3'), 'f:5: link: expected a text; put a link in quotes'],
    [lesson.replace('servers=3', 'servers=99'), 'f:5: link: servers: expected an integer from 3 to 9'],
    [lesson.replace('"#servers=3"', 'http://example.com/'), 'f:5: link: expected a link of the lab'],
    [lesson.replace('servers=3', 'lesson=99'), 'f:5: link: there is no lesson "99"'],
    [lesson.replace('servers=3', 'challenge=none'), 'f:5: link: there is no challenge "none"'],
    [lesson.replace('servers=3', 'servers=3&scirpt=0:hold'), 'f:5: link: unknown field "scirpt"'],
    [lesson.replace('    story: Text.\n', ''), 'f:2: lessons, item 1: the key `story` is missing'],
    [lesson.replace('Text.', 'Note: this'), /^f:4: YAML: .*in quotes/],
    [lesson.replace('Text.', 'x'.repeat(401)), 'f:4: story: expected at most 400 characters, got 401'],
    [lesson.replace('Text.', '!!js/function f'), 'f:4: YAML: Unresolved tag'],
    [lesson.replace('no', '&a no').replace('Text.', '*a'), 'f:4: story: aliases are not supported'],
    [lesson.replace('own', '4'), 'f:2: id: "4" is built in'],
    [lesson.replace('own', 'My Lesson'), 'f:2: id: expected lower-case'],
    [`${lesson}    title: again`, 'f:6: title: the key appears twice'],
    [`${lesson}    rule: gravity`, 'f:6: rule: expected one of up-to-date'],
    [`${lesson}    moments:\n      - { at: 5000, caption: Late }`, 'f:7: at: expected an integer from 10 to 1000'],
    [`${lesson}    moments:\n      - { at: 50, caption: A }\n      - { at: 50, caption: B }`, 'f:8: at: another caption'],
    [`${challenge}    goal: {}`, 'f:8: goal: expected at least one condition'],
    [`${challenge}    goal:\n      break: Liveness`, 'f:9: break: expected one of Election Safety'],
    [`${challenge.replace('hold', 'timeout:1')}    goal: { leader: 1 }`, 'f:8: goal: the run meets this goal without any action'],
    [`${challenge}    goal: { leader: 1 }\n    solution: "#script=0:hold"`, 'f:9: solution: this link does not solve'],
    ['['.repeat(20_000), 'f:1: '],
    ['#'.repeat(300_000), 'f:1: the file is larger than 256 KiB'],
  ] as const)
    t.throws(() => parseCourse(text, 'f'), { code: 'ERR_SKEIN_INVALID_OPTION', message }, String(message))
  await t.rejects(readCourse('/no/such/course.yaml'), { message: 'course: cannot read /no/such/course.yaml' })
})

t.test('a corrupted file either parses or is refused with a line number', async (t) => {
  const random = seededRandom(1)
  const text = `${lesson}    rule: one-vote\n    moments: [{ at: 50, caption: A, rule: off }]\n${challenge}    goal: { leader: 1 }\n`
  const surprises: unknown[] = []
  for (let round = 0; round < 150; round++) {
    const at = randomBelow(random, text.length)
    const insert = pick(random, ['', '\n', ': ', '- ', '[', '}', '"', '*a', '&a ', '? ', '!', '\t', '9', '---\n', '\0'])
    try {
      parseCourse(text.slice(0, at) + insert + text.slice(at + randomBelow(random, 12)), 'f')
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION') || !/^f:[1-9]\d*: /.test(error.message)) surprises.push(error)
    }
  }
  t.same(surprises, [])
})
