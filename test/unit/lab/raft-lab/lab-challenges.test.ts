/**
 * Tests `checkLink`, which grades a student's answer to a challenge in the Raft lab, a browser simulator. The answer is a URL
 * with a script of `TIME_MS:ACTION:SERVER` steps, which is replayed. `off=` lists the Raft rules that the challenge disables.
 */
import t from 'tap'
import { challenges } from '../../../../lib/lab/raft-lab/challenges.js'
import { checkLink } from '../../../../lib/lab/raft-lab/check-link.js'
import { lessons } from '../../../../lib/lab/raft-lab/lessons.js'
import { parseLink } from '../../../../lib/lab/raft-lab/link.js'
import { Timeline } from '../../../../lib/lab/raft-lab/timeline.js'

/**
 * A solving script for each challenge. `split` partitions the listed servers from the rest, `cut` disconnects two servers, and
 * `block` only one direction. `timeout` starts an election, `propose` is a client's write, and `wipe` erases a disk.
 */
const solutions: Record<string, string> = {
  'two-leaders': '400:split:1,400:timeout:2',
  'overwrite-a-write': '400:split:1:2,400:propose:1,500:timeout:3,900:heal',
  'lose-a-commit': '400:crash:3,400:propose:1,700:restart:3,700:timeout:3',
  'split-brain': '400:timeout:2,400:timeout:3',
  'stale-read': '400:split:1,400:timeout:2,700:propose:2,1000:read:1',
  'forgetful-disk': '400:split:1,400:wipe:2,400:wipe:3,400:timeout:2',
  'two-majorities': '1200:promote:4,1200:promote:5,1280:block:1:2,1280:block:1:3,1500:split:2:3,1600:timeout:2,1800:timeout:4',
  'figure-8':
    '900:cut:1:4,900:restart:1,950:timeout:1,1150:timeout:1,1510:cut:1:3,1700:crash:1,1800:restart:5,1850:timeout:5,2050:timeout:5',
}

/** The challenge's own link, with `script` appended to its fixed opening steps. */
function linkOf(id: string, script = solutions[id]!): string {
  const { link } = challenges.find((each) => each.id === id)!
  return `http://127.0.0.1:7238/${link.replace(/script=[^&]*/, `$&,${script}`)}&challenge=${id}`
}

t.test('each challenge has a solution, and is not solved by waiting', async (t) => {
  for (const { id, link } of challenges) {
    t.equal(checkLink(linkOf(id)).outcome, 'solved', id)
    t.equal(checkLink(linkOf(id, '')).outcome, 'unsolved', id)
    const withRules = new Timeline({ ...parseLink(new URL(linkOf(id)).hash), off: [], atMs: 4000 })
    if (link.includes('off=')) t.same(withRules.cluster.violations, [], `${id} needs its rule off`)
  }
  t.same(checkLink(linkOf('lose-a-commit')), {
    outcome: 'solved',
    reason: 'Solved at 0.82 s with 4 of 6 actions. S3 leads term 2 without committed entry 2 (x=1).',
    challenge: { id: 'lose-a-commit', title: 'Lose a committed entry in six actions', actionsMax: 6 },
    actions: 4,
    solvedAtMs: 820,
  })
})

t.test('an edited link does not pass', async (t) => {
  const good = linkOf('lose-a-commit')
  const own = (script: string) => linkOf('lose-a-commit', script)
  for (const [link, reason] of [
    [`${own('')}&solved=1&broken=Leader+Completeness&actions=1`, 'goal is not met'],
    [good.replace('off=up-to-date', 'off=up-to-date,majority'), 'played with off=up-to-date'],
    [good.replace('servers=3', 'servers=4'), 'played with servers=3'],
    [good.replace('seed=1', 'seed=2'), 'played with seed=1'],
    [`${good}&prevote=1`, 'played with prevote=0'],
    [good.replace('0:hold,', ''), "keep the challenge's opening"],
    [good.replace('400:crash', '10:crash'), 'begin at 0.40 s'],
    [own('400:split:1,400:wipe:2,400:wipe:3,400:timeout:2,400:timeout:2'), 'does not allow the action "wipe"'],
    [own(`${solutions['lose-a-commit']},900:heal,900:heal,900:heal`), 'has 7 actions, and the challenge allows 6'],
    [own('400:crash:3,400:propose:1,700:restart:3,30000:timeout:3').replace('at=400', 'at=120000'), 'not met by 30.00 s'],
    [good.replace('challenge=lose-a-commit', 'challenge=figure-8'), 'played with servers=5'],
  ] as const)
    t.match(checkLink(link), { outcome: 'unsolved', reason }, reason)
  t.equal(checkLink(linkOf('two-leaders'), undefined, 'lose-a-commit').outcome, 'unsolved', 'the assigned challenge counts')
})

t.test('a solution passes whatever surrounds its link', async (t) => {
  const link = linkOf('two-leaders')
  const assignment = 'http://127.0.0.1:7238/#challenge=two-leaders'
  const endsInScript = link.replace('#', '#challenge=two-leaders&').replace(/&at=.*/, '')
  for (const text of [
    `${link}\nS2 wins. S1 does not notice.`,
    `# Answer #1\nSee [my run](${link}).`,
    `> Solve ${assignment}\n\nMine: ${link}`,
    `Mine: ${link}, for ${assignment}, like #lesson=3`,
    `First try: ${linkOf('two-leaders', '400:split:1')} Second: ${link} Broken: #script=0:oops`,
    `<a href="${link.replaceAll('&', '&amp;')}">run</a>`,
    link.replaceAll('&', '\\&'),
    link.replaceAll(',', '%2C'),
    link + link,
    link.replace('#', '%23'),
    `https://redirect.example/?url=${encodeURIComponent(link)}&data=05`,
    ...['&#38;', '&#x26;', '\\u0026', '\u200b&', '&amp;<wbr>'].map((escaped) => link.replaceAll('&', escaped)),
    link.slice(link.indexOf('#') + 1),
    ...[';', '!', '**', '_', '?', ':', '.', '...', ', so', '|', '”', '。', '—see', '%20', '\r\n'].flatMap((end) => [
      link + end,
      endsInScript + end,
    ]),
  ])
    for (const assigned of [undefined, 'two-leaders']) t.equal(checkLink(text, undefined, assigned).outcome, 'solved', text)
})

t.test('a link to a lesson solves no challenge', async (t) => {
  const { link } = lessons.find(({ id }) => id === '10')!.contrast!
  const short = '#lesson=10&off=current-term'
  for (const cited of [link, short, `${short}&challenge=figure-8`]) {
    t.match(checkLink(`I gave up. See ${cited}`, undefined, 'figure-8'), { outcome: 'invalid', reason: 'shows lesson 10' }, cited)
    t.equal(checkLink(`${linkOf('figure-8', '900:heal')} is like ${cited}`, undefined, 'figure-8').outcome, 'unsolved', cited)
  }
})

t.test('a solution of another challenge does not hide a failed attempt', async (t) => {
  const result = checkLink(`${linkOf('split-brain', '400:timeout:2')} is like ${linkOf('two-leaders')}`)
  t.match(result, { outcome: 'unsolved', challenge: { id: 'split-brain' } })
})

t.test('a link is read whole wherever its lines are wrapped', async (t) => {
  const wrap = (text: string, width: number, lineBreak: string) => text.match(new RegExp(`.{1,${width}}`, 'g'))!.join(lineBreak)
  const link = linkOf('two-leaders')
  for (const lineBreak of ['\n', ' \r\n> ']) {
    const texts = Array.from(link, (_, at) => `Mine:\n${wrap(link, at + 1, lineBreak)}\nbecause S2 wins`)
    t.same(
      texts.filter((text) => checkLink(text).outcome !== 'solved'),
      [],
    )
  }
  const tooLong = linkOf('two-leaders', `${solutions['two-leaders']}\n,900:heal`)
  t.match(checkLink(tooLong, undefined, 'two-leaders'), { outcome: 'unsolved', reason: 'has 3 actions' })
  t.match(checkLink(`${link}-2`), { outcome: 'invalid', reason: 'no challenge "two-leaders-2"' })
  t.equal(checkLink(wrap(link.replaceAll('=', '=3D'), 75, '=\r\n')).outcome, 'solved', 'quoted-printable')
})

t.test("among several links that fail, the reason is about the student's own", async (t) => {
  for (const [own, expected] of [
    [linkOf('two-leaders', '400:split:1'), { outcome: 'unsolved', reason: 'not met', actions: 1 }],
    [linkOf('two-leaders', '400:spl'), { outcome: 'invalid', reason: 'cannot be played' }],
    ['', { outcome: 'unsolved', reason: 'not met', actions: 0 }],
  ] as const)
    for (const assigned of [undefined, 'two-leaders'])
      t.match(checkLink(`#challenge=two-leaders ${own} #lesson=3`, undefined, assigned), expected, own)
  t.equal(checkLink(`#challenge=split-brain ${linkOf('two-leaders')}`, undefined, 'split-brain').outcome, 'unsolved')
})

t.test('restoring a partition at once is one action', async (t) => {
  const link = linkOf('overwrite-a-write', '400:split:1:2,400:propose:1,500:timeout:3,900:join:1:2')
  t.match(checkLink(link), { outcome: 'solved', actions: 4 })
})

t.test('a text without a valid challenge link is refused with the reason', async (t) => {
  for (const [link, reason] of [
    ['', 'No link found'],
    ['I could not solve #3=hard.', 'No link found'],
    [Array.from({ length: 101 }, (_, seed) => `#seed=${seed}`).join(' '), 'at most 100'],
    ['http://127.0.0.1:7238/#seed=1', 'names no challenge'],
    ['#challenge=constructor', 'no challenge "constructor"'],
    ['#challenge=two-leaders&script=0:eval:1', 'expected TIME:VERB'],
    [`#challenge=two-leaders&script=${'0:heal,'.repeat(501)}`, 'at most 500 actions'],
    [`#seed=1${'&a='.repeat(3_000_000)}`, 'names no challenge'],
    [`#seed=${'1'.repeat(10_000_000)}`, 'at most 65536 characters'],
  ] as const)
    t.match(checkLink(link), { outcome: 'invalid', reason }, reason)
})
