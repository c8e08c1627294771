/** Tests how the dashboard words, filters and groups events. */
import * as fc from 'fast-check'
import t from 'tap'
import {
  eventsAbout,
  filterEvents,
  groupEvents,
  messageOfGroup,
  sentenceOfGroup,
} from '../../../../lib/features/web/dashboard/event-groups.js'
import { crashMessageOf, sentenceOf, toneOfEvent } from '../../../../lib/features/web/dashboard/event-text.js'
import type { EventRow } from '../../../../lib/features/web/dashboard/protocol.js'

/** @param text `KIND NAME ACTION`, then optionally `|DETAIL`, `|REQUESTER` and `|OUTPUT`. */
function eventOf(text: string, id = 0): EventRow {
  const [head = '', detail = '', by, ...lines] = text.split('|')
  const [kind = '', name = '', action = ''] = head.split(' ')
  return { id: String(id), atMs: id, kind, name, action, detail, by: by || undefined, lines }
}

t.test('an event reads as a sentence', async (t) => {
  for (const [event, sentence] of [
    ['service render lacks-nodes|1 task waiting', 'Service render needs more nodes: 1 task waiting'],
    ['service web scaled|2 to 3', 'Service web was scaled from 2 to 3'],
    ['secret db created', 'Secret db was created'],
    ['rollout web rolled-back|version 3 back to 2', 'Service web finished its rollback from version 3 back to 2'],
    ['task web.1 failed|on w1: exited with code 1', 'Task web.1 failed on w1: exited with code 1'],
    ['task web.1 rejected|no driver', 'Task web.1 could not start: no driver'],
    ['task web.* failed|997 more', '997 more tasks of web failed'],
    ['task web.* moved|1 more', '1 more task of web moved'],
    ['job bill started', 'Job bill started its run'],
    ['service a@b updated|100% $& @', 'Service a@b was updated: 100% $& @'],
    ['node w1 left|stopped', 'Node w1 was stopped'],
    ['node w1 updated|availability drain', 'Node w1 began draining'],
    ['node w1 updated|disk stalled', 'The disk of node w1 stalled'],
    ['node w1 updated|labels zone', 'Node w1 was updated: labels zone'],
    ['gadget x spun-up', 'Gadget x was spun up'],
  ] as const)
    t.equal(sentenceOf(eventOf(event)).join(''), sentence)
})

t.test('a stalled disk and deleted data count as failures or warnings', async (t) => {
  const texts = ['node a updated|disk stalled', 'volume a evicted|early', 'node a updated|disk recovered']
  t.strictSame(texts.map(eventOf).map(toneOfEvent), ['bad', 'warn', 'busy'])
})

t.test('the message of a crash is found among its last lines', async (t) => {
  for (const [output, message] of [
    ['throw err\n^\n\nError: no URL\n    at main (a.js:1:1) {\n  code: 1\n}\n\nNode.js v24.1.0', 'Error: no URL'],
    ['Traceback (most recent call last):\n  File "a.py", line 1\nKeyError: 7', 'KeyError: 7'],
    ['panic: nil map\n\ngoroutine 1 [running]:\nmain.main()\n\t/a.go:5\nexit status 2', 'panic: nil map'],
    ['starting\nSMTP_URL is not set', 'SMTP_URL is not set'],
    ['{"level":60,"msg":"no database"}', 'no database'],
    ['    at main (a.js:1:1)\n\nNode.js v24.1.0', undefined],
    ['', undefined],
  ] as const)
    t.equal(crashMessageOf(output.split('\n')), message)
})

t.test('repeats are grouped, and different events are not', async (t) => {
  const crash = (task: string, node = 'w1', output = 'Error: a') =>
    `task ${task} failed|on ${node}: exited with code 1||${output}`
  const deploy = 'service a updated|task.env|ann'
  for (const [name, events, groups] of [
    ['replicas and nodes', [crash('web.1'), crash('web.2', 'w2')], '1,0'],
    ['two crash loops', [crash('a.1'), crash('b.1'), crash('a.1'), crash('b.1')], '3,1 2,0'],
    ['another message', [crash('a.1'), crash('a.1', 'w1', 'Error: b')], '1 0'],
    ['another process id', [crash('a.1', 'w1', '[71] died'), crash('a.1', 'w1', '[802] died')], '1,0'],
    ['a deploy between', [crash('a.1'), deploy, crash('a.1')], '2 1 0'],
    ['two like deploys between', [crash('a.1'), deploy, crash('a.1'), deploy, crash('a.1')], '4 3 2 1 0'],
    ['two like deploys in a row', [deploy, deploy], '1,0'],
    ['another service’s deploy', [crash('a.1'), 'service b updated|task.env|ann', crash('a.1')], '2,0 1'],
    ['stop, start, stop', ['service a stopped||ann', 'service a started||ann', 'service a stopped||ann'], '2 1 0'],
    ['two scalings', ['service a autoscaled|1 to 2', 'service a autoscaled|2 to 3'], '1 0'],
    ['scheduled runs', [0, 60_000].map((ms) => `job a started|for ${new Date(ms).toISOString()}`), '1,0'],
    ['namespaces', [crash('shop/a.1'), crash('a.1')], '1 0'],
  ] as const)
    t.equal(
      groupEvents(events.map(eventOf))
        .map((group) => group.events.map(({ id }) => id))
        .join(' '),
      groups,
      name,
    )
})

t.test('a group’s sentence is true of all its events', async (t) => {
  const crash = (task: string, node: string) => `task ${task} failed|on ${node}: killed`
  const runs = [0, 60_000].map((ms) => `job a started|for ${new Date(ms).toISOString()}`)
  for (const [events, sentence] of [
    [[crash('web.1', 'a'), crash('web.1', 'a')], 'Task web.1 failed on a: killed'],
    [[crash('web.1', 'b'), crash('web.1', 'a')], 'Task web.1 failed on a and b: killed'],
    [[crash('web.1', 'a'), crash('web.2', 'a'), crash('web.1', 'a')], 'Tasks of web failed on a: killed'],
    [[...'abcd'].map((node, at) => crash(`shop/web.${at % 2}`, node)), 'Tasks of shop/web failed on 4 nodes: killed'],
    [['task web.1 rejected|no driver', 'task web.2 rejected|on a: no driver'], 'Tasks of web could not start: no driver'],
    [['task web.1 moved|from a to b', 'task web.2 moved|from a to b'], 'Tasks of web moved from a to b'],
    [['task web.* failed|7 more', 'task web.* failed|7 more'], '7 more tasks of web failed'],
    [['task web.1 files-kept', 'task web.2 files-kept'], 'Most recently: The files that web.2 changed were kept'],
    [['task web.1 unbound', 'task web.2 unbound'], 'Tasks of web got a data warning'],
    [runs, 'Most recently: Job a started its run for 1970-01-01T00:01:00.000Z'],
  ] as const)
    t.strictSame(
      groupEvents(events.map(eventOf)).map((group) => sentenceOfGroup(group.events).join('')),
      [sentence],
    )
})

t.test('a group’s message says so if only the latest crash has it', async (t) => {
  const messageOf = (...outputs: string[]) =>
    groupEvents(outputs.map((output, id) => eventOf(`task a.1 failed|||${output}`, id))).map(({ events }) =>
      messageOfGroup(events),
    )
  t.strictSame(
    [messageOf('[7] died', '[7] died'), messageOf('[7] died', '[8] died')],
    [['[7] died'], ['Most recently: [8] died']],
  )
})

t.test('a group keeps its key while its oldest events expire', async (t) => {
  const events = ['service a created||ann', 'task a.1 failed', 'task a.1 failed', 'task a.2 failed'].map(eventOf)
  t.equal(groupEvents(events.toSpliced(1, 1))[0]?.key, groupEvents(events.slice(0, 3))[0]!.key)
})

t.test('every event is in exactly one group', async (t) => {
  const texts = fc.constantFrom('task a.1 failed', 'task b.1 failed', 'service a restarted||ann', 'node a lost')
  const property = fc.property(fc.array(texts), (all) => {
    const ids = groupEvents(all.map(eventOf)).flatMap((group) => group.events.map(({ id }) => id))
    return ids.length === all.length && new Set(ids).size === all.length
  })
  await t.resolves(fc.assert(property, { seed: 1 }))
})

t.test('events are filtered by words, kind, outcome and subject', async (t) => {
  const events = [
    'task web.1 failed|||Error: no URL',
    'service web scaled|1 to 2|ann',
    'node web lost',
    'secret web created',
  ].map(eventOf)
  const idsOf = (found: readonly EventRow[]) => found.map(({ id }) => id).join()
  for (const [filter, ids] of [
    [{}, '0,1,2,3'],
    [{ text: ' url WEB ' }, '0'],
    [{ text: 'ann' }, '1'],
    [{ text: '.*' }, ''],
    [{ kind: 'node' }, '2'],
    [{ only: 'problems' }, '0,2'],
    [{ only: 'requested' }, '1'],
  ] as const)
    t.equal(idsOf(filterEvents(events, filter)), ids)
  t.equal(idsOf(eventsAbout(events, 'services', ['web'])), '0,1')
})
